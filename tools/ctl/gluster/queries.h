#pragma once

#include "tools/ctl/gluster/context.h"

// `voldctl --xml` gives GlusterFS's XML for the queries that monitoring tools parse.
namespace voldfs::ctl::gluster {

// Whether a command of voldctl, without its options, is one of them.
bool is_query(const Arguments& words);
// The document is the report's text. The note and the exit code follow voldctl's rules.
Report query_as_xml(const Arguments& words, const Place& place, const VerbRunner& runner);

}  // namespace voldfs::ctl::gluster
