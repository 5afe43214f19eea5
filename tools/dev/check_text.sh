#!/bin/sh
# Checks of the project's text that need no compiler. Prints one line per finding.
# Usage: check_text.sh LIST; LIST names all files of the project, relative to the current directory.
set -eu
list=$1

# search FILES_PATTERN MESSAGE GREP_ARGUMENTS...: reports each matching line.
search() {
  files=$1 && message=$2 && shift 2
  grep -E "$files" "$list" | xargs -r grep -HnIE "$@" | cut -d : -f 1,2 | sed "s|\$|: $message|"
}

code='\.(hpp|ipp|cpp|c|h|capnp|sh|awk|cmake)$|CMakeLists\.txt$|^run$'
search "$code" "the line is longer than 110 characters" '^.{111}'
limit=1000
grep -E "$code" "$list" | xargs -r wc -l | while read -r lines file; do
  [ "$file" = total ] || [ "$lines" -le "$limit" ] || echo "$file: $lines lines, the limit is $limit"
done

# In the C locale, wc ignores a word that has no ASCII character, so tr replaces the other bytes. The line
# break after each file keeps its last word apart from the next file.
manual='^(docs/manual/.*|README|docs/README|SECURITY|benchmarks/RESULTS)\.md$'
limit=50000
words=$(grep -E "$manual" "$list" | xargs -r awk 1 | LC_ALL=C tr '\200-\377' x | LC_ALL=C wc -w)
[ "$words" -le "$limit" ] || echo "the manual: $words words, the limit is $limit; remove a repeat or a topic"

# The brackets keep this file from matching its own patterns.
search "$code" "unfinished work is left as a comment" -w '[T]ODO|[F]IXME|[X]XX|[H]ACK'
search . "names a place outside the project" -e '/[w]ork/|\.\./[s]hared|[m]irrors?\.[a-z]+\.' \
  -e '(deb|ftp|security|snapshot|archive)[a-z.]*\.[d]ebian\.(org|net)'
search . "names a document that is not part of the project" \
  -w '[R]ELIABILITY|[D]ESIGN|[B]ENCH|([R]AFT|[R]UN|[S]EMANTICS|[S]TYLE)\.md'

# Words with a standard equivalent: restart, forwarded, transfer target, joining peer, pre-vote, reject,
# transfer leadership, wasted, heal, admin workload, authenticator.
search "$code" "use the standard technical term" -iw \
  -e '[a]new|[a]stray|[h]eirs?|[n]ewcomers?|[t]rial votes?|[t]urn(s|ed)? away|[g]ives? way|[i]n vain' \
  -e '[m]end(s|ed)?|[s]teward|[d]oorkeeper'

# Each numbered rule is named in the title of a test, so that ./run test S12 finds it.
titled=$(grep -E '^tests/.*\.cpp$' "$list" | xargs -r grep -h -A 2 TEST_CASE | grep -o '".*"' |
  grep -owE 'S[0-9]+' || true)
sed -n 's/^### .*\(S[0-9][0-9]*\) .*/\1/p' docs/rules/README.md | while read -r rule; do
  grep -q "^### <a id=\"s${rule#S}\"></a>$rule " docs/rules/README.md ||
    echo "docs/rules/README.md: the heading of $rule lacks its anchor"
  echo "$titled" | grep -qx "$rule" || echo "docs/rules/README.md: no test has $rule in its title"
done
