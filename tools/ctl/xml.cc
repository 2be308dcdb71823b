#include "tools/ctl/xml.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <pugixml.hpp>
#include <sstream>

#include "brick/base/text/user_text.h"

namespace voldfs::ctl {
namespace {

std::string with_replaced(std::string_view text, std::string_view from, std::string_view to) {
  std::string result;
  for (size_t at = text.find(from); at != std::string_view::npos; at = text.find(from)) {
    result.append(text.substr(0, at)).append(to);
    text.remove_prefix(at + from.size());
  }
  return result.append(text);
}

// XML 1.0, section 2.2, forbids most control characters, U+FFFE and U+FFFF, even as references.
std::string legal_in_xml(const std::string& text) {
  std::string legal;
  for (const char c : escape_invalid_utf8(text)) {
    if (static_cast<unsigned char>(c) >= ' ' || c == '\n' || c == '\t') legal += c;
    else legal += fmt::format("\\x{:02X}", static_cast<int>(c));
  }
  return with_replaced(with_replaced(legal, "\xef\xbf\xbe", R"(\xEF\xBF\xBE)"), "\xef\xbf\xbf", R"(\xEF\xBF\xBF)");
}

void append_xml_node(pugi::xml_node parent, const XmlElement& element) {
  pugi::xml_node node = parent.append_child(element.name.c_str());
  for (const auto& [name, value] : element.attributes)
    node.append_attribute(name.c_str()) = legal_in_xml(value).c_str();
  if (!element.text.empty()) node.text() = legal_in_xml(element.text).c_str();
  for (const XmlElement& child : element.children) append_xml_node(node, child);
}

bool is_plain_tag(const std::string& key) {
  return key[0] >= 'a' && key.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") == std::string::npos;
}

}  // namespace

XmlElement& XmlElement::open(const char* tag) { return children.emplace_back(tag); }

XmlElement& XmlElement::add(const char* tag, const std::string& value) {
  open(tag).text = value;
  return *this;
}

XmlElement cli_output(int op_ret, int op_errno, const std::string& op_errstr) {
  XmlElement root("cliOutput");
  root.add("opRet", op_ret).add("opErrno", op_errno).add("opErrstr", op_errstr);
  return root;
}

void append_json(XmlElement& element, const nlohmann::json& json) {
  if (json.is_object()) {
    for (const auto& [key, value] : json.items()) {
      XmlElement& child = element.open(is_plain_tag(key) ? key.c_str() : "entry");
      if (!is_plain_tag(key)) child.attributes.emplace_back("key", key);
      append_json(child, value);
    }
  } else if (json.is_array()) {
    for (const nlohmann::json& value : json) append_json(element.open("item"), value);
  } else if (!json.is_null()) {
    element.text = json.is_string() ? json.get<std::string>() : json.dump();
  }
}

std::string xml_document(const XmlElement& root, const std::vector<std::string>& comments) {
  pugi::xml_document document;
  pugi::xml_node declaration = document.append_child(pugi::node_declaration);
  declaration.append_attribute("version") = "1.0";
  declaration.append_attribute("encoding") = "UTF-8";
  declaration.append_attribute("standalone") = "yes";
  append_xml_node(document.root(), root);
  for (const std::string& comment : comments)
    document.append_child(pugi::node_comment).set_value(legal_in_xml(" " + comment + " ").c_str());
  std::ostringstream text;
  document.save(text, "  ");
  return with_replaced(text.view(), " />\n", "/>\n");  // as GlusterFS writes it, for scripts that use grep
}

}  // namespace voldfs::ctl
