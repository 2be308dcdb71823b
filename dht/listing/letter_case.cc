#include "dht/listing/letter_case.h"

#include <algorithm>
#include <array>
#include <cstdint>

namespace voldfs::dht {
namespace {

// Every `step`th character from `first` to `last` is a small letter, and has its capital `shift` away.
struct SmallLetters {
  char32_t first, last;
  uint8_t step;
  int16_t shift;
};

// What toupper_m() of Samba 4.17 answers, in ascending order. The C library's towupper() knows more pairs, and would
// have Samba open another file than the one that it was asked for.
constexpr auto kSmallLetters = std::to_array<SmallLetters>({
    {0x0061, 0x007a, 1, -32},  {0x00e0, 0x00f6, 1, -32},  {0x00f8, 0x00fe, 1, -32},  {0x00ff, 0x00ff, 1, 121},
    {0x0101, 0x012f, 2, -1},   {0x0133, 0x0137, 2, -1},   {0x013a, 0x0148, 2, -1},   {0x014b, 0x0177, 2, -1},
    {0x017a, 0x017e, 2, -1},   {0x0183, 0x0185, 2, -1},   {0x0188, 0x0188, 1, -1},   {0x018c, 0x018c, 1, -1},
    {0x0192, 0x0192, 1, -1},   {0x0199, 0x0199, 1, -1},   {0x01a1, 0x01a5, 2, -1},   {0x01a8, 0x01a8, 1, -1},
    {0x01ad, 0x01ad, 1, -1},   {0x01b0, 0x01b0, 1, -1},   {0x01b4, 0x01b6, 2, -1},   {0x01b9, 0x01b9, 1, -1},
    {0x01bd, 0x01bd, 1, -1},   {0x01c6, 0x01c6, 1, -2},   {0x01c9, 0x01c9, 1, -2},   {0x01cc, 0x01cc, 1, -2},
    {0x01ce, 0x01dc, 2, -1},   {0x01dd, 0x01dd, 1, -79},  {0x01df, 0x01ef, 2, -1},   {0x01f3, 0x01f3, 1, -2},
    {0x01f5, 0x01f5, 1, -1},   {0x01fb, 0x0217, 2, -1},   {0x0253, 0x0253, 1, -210}, {0x0254, 0x0254, 1, -206},
    {0x0256, 0x0257, 1, -205}, {0x0259, 0x0259, 1, -202}, {0x025b, 0x025b, 1, -203}, {0x0260, 0x0260, 1, -205},
    {0x0263, 0x0263, 1, -207}, {0x0268, 0x0268, 1, -209}, {0x0269, 0x0269, 1, -211}, {0x026f, 0x026f, 1, -211},
    {0x0272, 0x0272, 1, -213}, {0x0275, 0x0275, 1, -214}, {0x0283, 0x0283, 1, -218}, {0x0288, 0x0288, 1, -218},
    {0x028a, 0x028b, 1, -217}, {0x0292, 0x0292, 1, -219}, {0x03ac, 0x03ac, 1, -38},  {0x03ad, 0x03af, 1, -37},
    {0x03b1, 0x03c1, 1, -32},  {0x03c2, 0x03c2, 1, -31},  {0x03c3, 0x03cb, 1, -32},  {0x03cc, 0x03cc, 1, -64},
    {0x03cd, 0x03ce, 1, -63},  {0x03e3, 0x03ef, 2, -1},   {0x0430, 0x044f, 1, -32},  {0x0451, 0x045c, 1, -80},
    {0x045e, 0x045f, 1, -80},  {0x0461, 0x0481, 2, -1},   {0x0491, 0x04bf, 2, -1},   {0x04c2, 0x04c4, 2, -1},
    {0x04c8, 0x04c8, 1, -1},   {0x04cc, 0x04cc, 1, -1},   {0x04d1, 0x04eb, 2, -1},   {0x04ef, 0x04f5, 2, -1},
    {0x04f9, 0x04f9, 1, -1},   {0x0561, 0x0586, 1, -48},  {0x1e01, 0x1e95, 2, -1},   {0x1ea1, 0x1ef9, 2, -1},
    {0x1f00, 0x1f07, 1, 8},    {0x1f10, 0x1f15, 1, 8},    {0x1f20, 0x1f27, 1, 8},    {0x1f30, 0x1f37, 1, 8},
    {0x1f40, 0x1f45, 1, 8},    {0x1f51, 0x1f57, 2, 8},    {0x1f60, 0x1f67, 1, 8},    {0x1f70, 0x1f71, 1, 74},
    {0x1f72, 0x1f75, 1, 86},   {0x1f76, 0x1f77, 1, 100},  {0x1f78, 0x1f79, 1, 128},  {0x1f7a, 0x1f7b, 1, 112},
    {0x1f7c, 0x1f7d, 1, 126},  {0x1fb0, 0x1fb1, 1, 8},    {0x1fd0, 0x1fd1, 1, 8},    {0x1fe0, 0x1fe1, 1, 8},
    {0x1fe5, 0x1fe5, 1, 7},    {0x2170, 0x217f, 1, -16},  {0x24d0, 0x24e9, 1, -26},  {0xff41, 0xff5a, 1, -32},
});

char32_t capital_of(char32_t letter) {
  const auto* const run = std::ranges::lower_bound(kSmallLetters, letter, {}, &SmallLetters::last);
  const bool is_small = run != kSmallLetters.end() && letter >= run->first && (letter - run->first) % run->step == 0;
  return is_small ? static_cast<char32_t>(static_cast<int32_t>(letter) + run->shift) : letter;
}

// Takes one character off the text. Those of four bytes have no case, so they are taken bytewise, as broken ones are.
char32_t take_character(std::string_view& text) {
  constexpr char32_t kRawByte = 0x110000, kAsciiEnd = 0x80, kTwoBytesEnd = 0x800;
  constexpr unsigned kLeadOfTwo = 0xc0, kLeadOfThree = 0xe0, kLeadOfFour = 0xf0, kTailBits = 6, kTailMask = 0x3f;
  const unsigned lead = static_cast<uint8_t>(text.front());
  text.remove_prefix(1);
  if (lead < kAsciiEnd) return lead;
  const bool has_three = lead >= kLeadOfThree;
  const size_t tail_size = has_three ? 2 : 1;
  if (lead < kLeadOfTwo || lead >= kLeadOfFour || text.size() < tail_size) return kRawByte + lead;
  char32_t character = lead - (has_three ? kLeadOfThree : kLeadOfTwo);
  for (const char each : text.substr(0, tail_size)) {
    const unsigned tail = static_cast<uint8_t>(each);
    if ((tail & ~kTailMask) != kAsciiEnd) return kRawByte + lead;
    character = character << kTailBits | (tail & kTailMask);
  }
  if (character < (has_three ? kTwoBytesEnd : kAsciiEnd)) return kRawByte + lead;  // an overlong form
  text.remove_prefix(tail_size);
  return character;
}

}  // namespace

std::u32string fold_case(std::string_view name) {
  std::u32string folded;
  folded.reserve(name.size());
  while (!name.empty()) folded.push_back(capital_of(take_character(name)));
  return folded;
}

}  // namespace voldfs::dht
