// The compiled part of fmt, under the private name that cmake/PeerqSymbols.cmake gives it. Distributions
// install it only as a header, which leaves these templates for the library to instantiate.

#include <fmt/format-inl.h>

#include <locale>

namespace fmt {

template auto detail::dragonbox::to_decimal<float>(float) noexcept -> decimal_fp<float>;
template auto detail::dragonbox::to_decimal<double>(double) noexcept -> decimal_fp<double>;

#if FMT_VERSION < 120000
using detail::locale_ref;
#endif
template locale_ref::locale_ref(const std::locale&);
template auto locale_ref::get<std::locale>() const -> std::locale;
template auto detail::decimal_point_impl<char>(locale_ref) -> char;
template auto detail::thousands_sep_impl<char>(locale_ref) -> thousands_sep_result<char>;

#if FMT_VERSION < 110100
template void detail::vformat_to<char>(buffer<char>&, string_view, format_args, locale_ref);
#endif

}  // namespace fmt
