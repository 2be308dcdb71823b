#pragma once

#include <concepts>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <utility>
#include <vector>

// The output of --xml.
namespace voldfs::ctl {

// Texts may hold any bytes. Those that XML cannot carry are written as \xNN.
struct XmlElement {
  std::string name, text;
  std::vector<std::pair<std::string, std::string>> attributes;
  std::vector<XmlElement> children;

  explicit XmlElement(std::string tag) : name(std::move(tag)) {}
  // Appends an empty child and returns it. The reference is valid until this element gets another child.
  XmlElement& open(const char* tag);
  // Appends a child with a text, and returns this element.
  XmlElement& add(const char* tag, const std::string& value);
  XmlElement& add(const char* tag, std::integral auto value) { return add(tag, std::to_string(value)); }
};

// GlusterFS's envelope: <cliOutput> with opRet, opErrno and opErrstr. The content is appended to it.
XmlElement cli_output(int op_ret = 0, int op_errno = 0, const std::string& op_errstr = "");

// Makes `json` the content of `element`. A member becomes an element of its name, or <entry key="NAME"> if the name has
// more than lower-case letters, digits and underscores. An array becomes <item> elements.
void append_json(XmlElement& element, const nlohmann::json& json);

// A whole document, with `comments` behind the root.
std::string xml_document(const XmlElement& root, const std::vector<std::string>& comments = {});

}  // namespace voldfs::ctl
