#include "tools/csi/call/credentials.h"

#include <charconv>

#include "brick/base/config/secret_text.h"
#include "brick/base/text/user_text.h"
#include "fuse/options/mount_source.h"
#include "tools/csi/call/claim_id.h"

namespace voldfs::csi {

// The values may have been mixed up, so no message quotes one.
Answer<Credentials> Credentials::parse(const Fields& secrets) {
  const auto invalid = [](const std::string& message) { return refuse(Code::INVALID_ARGUMENT, message); };
  if (secrets.empty())
    return invalid(
        "The request contains no secrets. Specify the volume's Secret in the StorageClass or the PersistentVolume.");
  for (const std::string key : {"source", "secret"})
    if (!secrets.contains(key)) return invalid("The Secret is missing the key \"" + key + "\".");

  Credentials found;
  auto secret = parse_secret_text(secrets.at("secret"), "The Secret's key \"secret\"");
  if (!secret) return invalid(secret.error() + " `voldctl volume secret VOLUME` prints the correct value.");
  found.secret = std::move(*secret);

  const std::string text(trim_blanks(secrets.at("source")));
  const bool is_one_word = std::ranges::none_of(text, [](unsigned char each) { return each <= ' '; });
  auto source = fuse::MountSource::parse(text);
  if (!source || !is_one_word || text.starts_with('-') || !is_plain_name(source->volume) ||
      !source->subdirectory.empty() || ascii_lower(text).find(secret_digits(found.secret)) != std::string::npos)
    return invalid("The Secret's key \"source\" must have the form SERVER[,SERVER..]:/VOLUME.");
  found.servers = std::move(source->servers);
  found.volume = std::move(source->volume);
  found.source = text.substr(0, text.substr(0, text.find('/')).rfind(':')) + ":/" + found.volume;

  if (!secrets.contains("port")) return found;
  const std::string_view port = trim_blanks(secrets.at("port"));
  const auto [end, error] = std::from_chars(port.data(), port.data() + port.size(), found.port);
  if (error != std::errc() || end != port.data() + port.size() || found.port == 0)
    return invalid("The Secret's key \"port\" must be a number from 1 to 65535.");
  return found;
}

}  // namespace voldfs::csi
