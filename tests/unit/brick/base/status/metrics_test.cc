#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>

#include "brick/base/status/metrics_server.h"
#include "brick/base/status/operation_metrics.h"

namespace voldfs {
namespace {

std::string name_of_test() {
  return "voldfs/test/" + std::to_string(::getpid()) + "/" +
         testing::UnitTest::GetInstance()->current_test_info()->name();
}

TEST(MetricsServerTest, Read_AnswersTheTextAndIsFound) {
  const std::string name = name_of_test();
  int calls = 0;
  auto server = MetricsServer::start(
      name, [&] { return "text " + std::to_string(++calls) + "\n" + std::string(1'000'000, 'x'); });
  ASSERT_TRUE(server);
  EXPECT_EQ(read_metrics(name, 10'000).value().substr(0, 7), "text 1\n");
  EXPECT_EQ(read_metrics(name, 10'000).value().size(), 1'000'007u);
  const auto all = metrics_servers();
  EXPECT_NE(std::find(all.begin(), all.end(), name), all.end());
  EXPECT_FALSE(MetricsServer::start(name, [] { return ""; }));  // the name is taken
  server->reset();
  EXPECT_FALSE(read_metrics(name, 1000));
  EXPECT_TRUE(MetricsServer::start(name, [] { return ""; }));
}

TEST(MetricsServerTest, Read_ByAnotherUser_IsHungUpOn) {
  const std::string name = name_of_test();
  const auto server = MetricsServer::start(name, [] { return "text"; });
  ASSERT_TRUE(server);
  const pid_t child = ::fork();
  if (child == 0) {
    if (::setgid(65534) != 0 || ::setuid(65534) != 0) ::_exit(2);
    const auto got = read_metrics(name, 10'000);
    ::_exit(got ? 1 : 0);
  }
  int status = 0;
  ::waitpid(child, &status, 0);
  EXPECT_EQ(WEXITSTATUS(status), 0);
}

TEST(MetricsServerTest, Read_OfAnotherUsersServer_IsRefused) {
  const std::string name = name_of_test();
  int bound[2], over[2];
  ASSERT_EQ(::pipe(bound), 0);
  ASSERT_EQ(::pipe(over), 0);
  const pid_t child = ::fork();
  if (child == 0) {
    ::close(over[1]);
    if (::setgid(65534) != 0 || ::setuid(65534) != 0) ::_exit(2);
    const auto server = MetricsServer::start(name, [] { return "made up"; });
    char byte = server ? 'y' : 'n';
    static_cast<void>(!::write(bound[1], &byte, 1));
    static_cast<void>(!::read(over[0], &byte, 1));
    ::_exit(0);
  }
  ::close(over[0]);
  char is_bound = 0;
  EXPECT_EQ(::read(bound[0], &is_bound, 1), 1);
  EXPECT_EQ(is_bound, 'y');
  const auto got = read_metrics(name, 10'000);
  EXPECT_FALSE(got);
  EXPECT_EQ(got ? 0 : got.error().code, EPERM);
  ::close(over[1]), ::close(bound[0]), ::close(bound[1]);
  ::waitpid(child, nullptr, 0);
}

TEST(ExpositionTest, Text_IsPrometheusFormat) {
  OperationMetrics counts;
  counts.add(0, 3, 0, 0);
  counts.add(5, 1'000'000, 0, 0);
  Exposition text("p_", label("brick", "a\"b"));
  text.family("x_total", "Help.");
  text.sample(label("op", "read"), 7);
  text.family("d", "Help.", /*is_histogram=*/true);
  text.histogram("", counts);
  const std::string out = text.take();
  EXPECT_EQ(out.substr(0, 72), "# HELP p_x_total Help.\n# TYPE p_x_total counter\np_x_total{brick=\"a\\\"b\",o");
  EXPECT_NE(out.find("p_d_bucket{brick=\"a\\\"b\",le=\"4\"} 1\n"), std::string::npos) << out;
  EXPECT_NE(out.find("le=\"+Inf\"} 2\n"), std::string::npos);
  EXPECT_NE(out.find("p_d_sum{brick=\"a\\\"b\"} 1000003\n"), std::string::npos);
}

}  // namespace
}  // namespace voldfs
