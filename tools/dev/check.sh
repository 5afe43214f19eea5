# ./run check; sourced by run. Prints findings, then one line "check: N files, N findings".

cd "$root"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
findings=$work/findings
: >"$findings"

# Every file of the project that exists, also what is not yet committed.
git -c safe.directory="$root" ls-files -co --exclude-standard |
  while IFS= read -r file; do [ ! -f "$file" ] || echo "$file"; done | sort -u >"$work/all"
grep -E '\.(hpp|ipp|cpp|c)$' "$work/all" >"$work/sources"

progress() { [ ! -t 2 ] || echo "check: $*" >&2; }

report() {
  cat "$findings"
  echo "check: $(wc -l <"$work/sources") files, $(wc -l <"$findings") findings"
  [ ! -s "$findings" ]
}

need check
progress formatting
xargs -P "$jobs" -n 16 clang-format-22 --dry-run --Werror --ferror-limit=1 \
  <"$work/sources" >&2 || echo "clang-format failed; tools/dev/format.sh formats the sources" >>"$findings"

progress Python
# Debian's interpreter sees Debian's packages, whichever python3 is first on the path.
python=$(command -v /usr/bin/python3 || command -v python3)
grep "\.py$" "$work/all" | xargs "$python" -m flake8 --max-line-length 110 >&2 ||
  echo "flake8 failed (messages are above)" >>"$findings"
# A benchmark imports the rig and the slow link.
grep "\.py$" "$work/all" | awk '!/^tests\// || /^tests\/harness\/(slow_link\/|rig\.py|relay\.py)/' |
  xargs "$python" -m mypy --strict --no-error-summary --cache-dir "$work/mypy" >&2 ||
  echo "mypy failed (messages are above)" >>"$findings"

progress layers and text
xargs awk -f tools/dev/check_layers.awk "$work/all" <"$work/sources" >>"$findings"
"$python" tools/dev/check_imports.py lib/bindings/python/peerq >>"$findings" ||
  echo "check_imports.py failed (messages are above)" >>"$findings"
tools/dev/check_text.sh "$work/all" >>"$findings"
xargs "$python" tools/dev/check_steps.py <"$work/sources" >>"$findings" ||
  echo "check_steps.py failed (messages are above)" >>"$findings"

# The rest takes minutes, so these findings are reported without it.
[ ! -s "$findings" ] || report || exit 1

need build test bench examples mqtt clang
# The lint tree gives clang-tidy its translation units and the generated headers.
headers=
if [ -z "$since" ]; then
  progress headers
  headers=peerq_headers_public
fi
if (build lint peerq_wire_generated $headers); then
  progress lint
  # Beside the compiler's cache: for all trees and clones, too.
  tidy_cache=${XDG_CACHE_HOME:-${HOME:-$builds}/.cache}/peerq/tidy
  $with_huge_pages "$python" tools/dev/check_tidy.py "$(tree_of lint)" clang-tidy-22 "$tidy_cache" "$jobs" \
    ${since:+--since "$since"} >>"$findings" || echo "check_tidy.py failed (messages are above)" >>"$findings"
else
  echo "a header does not compile (messages are above), so clang-tidy did not run" >>"$findings"
fi

report
