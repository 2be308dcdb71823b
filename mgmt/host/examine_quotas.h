#pragma once

#include "brick/base/status/status.h"
#include "mgmt/host/quota_survey.h"

namespace voldfs::mgmt {

// The findings of doctor about one volume. Pure.
Json examine_quotas(const dht::VolumeMap& map, const QuotaSurvey& survey, const status::Bricks& bricks);

// What makes the quotas of a volume nest, as the user types it.
std::string quota_upgrade_command(const std::string& volume);

}  // namespace voldfs::mgmt
