#include "fuse/options/mount_options.h"

#include <gmock/gmock.h>
#include <sys/mount.h>

#include "fuse/options/option_list.h"

namespace voldfs::fuse {
namespace {

using testing::HasSubstr;

std::string refused(std::string_view text) {
  MountOptions options;
  const auto parsed = parse_mount_options(text, false, options);
  return parsed ? "" : parsed.error();
}

TEST(MountOptions, AllKinds_AreTaken) {
  MountOptions options;
  const auto parsed = parse_mount_options(
      "ro,nosuid,_netdev,x-systemd.automount,attribute-timeout=2.5,on-brick-down=error,brick-timeout=30,log-level=DEBUG,"
      "subdir-mount=a/b,backup-volfile-servers=h1:h2,passthrough=off,io-uring=off,transport=tcp",
      false, options);
  ASSERT_TRUE(parsed) << parsed.error();
  EXPECT_EQ(options.mount_flags, static_cast<unsigned long>(MS_RDONLY | MS_NOSUID));
  EXPECT_EQ(options.behaviour.attribute_timeout_s, 2.5);
  EXPECT_EQ(options.on_brick_down, client::OnBrickDown::kError);
  EXPECT_EQ(options.brick_timeout_s, 30u);
  EXPECT_EQ(options.log_level, "debug");
  EXPECT_EQ(options.subdirectory, "a/b");
  EXPECT_FALSE(options.behaviour.passthrough);
  EXPECT_FALSE(options.unix_sockets);
  EXPECT_THAT(options.servers, testing::ElementsAre("h1", "h2"));
}

// So that a line of fstab for GlusterFS, or one with options that any file system takes, does as it is.
TEST(MountOptions, OfGlusterfsAndOfAnyFileSystem_AreTaken) {
  MountOptions options;
  const auto parsed = parse_mount_options(
      "defaults,nofail,_netdev,acl,selinux,auto_unmount,fetch-attempts=10,background-qlen=64,gid-timeout=2,lru-limit=0,"
      "use-readdirp=no,silent,loud,iversion,noiversion,nomand,strictatime,nostrictatime,lazytime,nosymfollow",
      false, options);
  ASSERT_TRUE(parsed) << parsed.error();
  EXPECT_EQ(options.mount_flags, static_cast<unsigned long>(MS_LAZYTIME | MS_NOSYMFOLLOW));
  EXPECT_TRUE(options.auto_unmount);
  EXPECT_EQ(options.behaviour.nodes_max, 0u);
}

TEST(MountOptions, Export_IsOnOrAuto) {
  MountOptions options;
  ASSERT_TRUE(parse_mount_options("export=on", false, options));
  EXPECT_TRUE(options.behaviour.is_exported);
  ASSERT_TRUE(parse_mount_options("export=auto", false, options));
  EXPECT_FALSE(options.behaviour.is_exported);
  EXPECT_THAT(refused("export=off"), HasSubstr("auto or on"));
}

TEST(MountOptions, LastOneOfTwo_Counts) {
  MountOptions options;
  ASSERT_TRUE(parse_mount_options("ro,rw,noallow_other", false, options));
  EXPECT_EQ(options.mount_flags, 0u);
  EXPECT_FALSE(options.allow_other);
}

// What mount(8) makes of `-o remount,ro DIRECTORY`: it takes the others from /proc/self/mountinfo.
TEST(MountOptions, OfAMountThatIsThere_AreTakenToRemountIt) {
  MountOptions options;
  const auto parsed = parse_mount_options(
      "rw,relatime,user_id=0,group_id=0,default_permissions,allow_other,max_read=1048576,remount,ro", false, options);
  ASSERT_TRUE(parsed) << parsed.error();
  EXPECT_TRUE(options.remount);
  EXPECT_EQ(options.mount_flags, static_cast<unsigned long>(MS_RELATIME | MS_RDONLY));
}

TEST(MountOptions, WithoutEffect_AreVoldfsOwnThatTheMountDoesNotHave) {
  EXPECT_EQ(without_effect("rw,user_id=0,max_read=1048576,context=a:b,comment=x,x-y=z,remount,ro", ""), "");
  EXPECT_EQ(without_effect("_netdev,log-level=info,remount,on-brick-down=error,brick-timeout=3",
                           "rw,_netdev,log-level=info,on-brick-down=wait"),
            "on-brick-down=error,brick-timeout=3");
}

TEST(MountOptions, Unknown_IsRefusedWithTheNearest) {
  EXPECT_THAT(refused("atribute-timeout=1"), HasSubstr("did you mean \"attribute-timeout=\""));
  EXPECT_THAT(refused("zzzzzzzzzzzz"), testing::Not(HasSubstr("did you mean")));
}

TEST(MountOptions, WrongValues_AreRefused) {
  EXPECT_THAT(refused("attribute-timeout=-1"), HasSubstr("must be a number of seconds"));
  EXPECT_THAT(refused("connections=0"), HasSubstr("must be a number from"));
  EXPECT_THAT(refused("on-brick-down=maybe"), HasSubstr("wait or error"));
  EXPECT_THAT(refused("passthrough=perhaps"), HasSubstr("must be on or off"));
  EXPECT_THAT(refused("transport=rdma"), HasSubstr("must be auto or tcp"));
  EXPECT_THAT(refused("ro=1"), HasSubstr("does not take a value"));
  EXPECT_THAT(refused("log-file"), HasSubstr("requires a value"));
}

TEST(MountOptions, DoubleQuotes_KeepCommasInAValue) {
  MountOptions options;
  const auto parsed = parse_mount_options(
      R"(context="system_u:object_r:tmp_t:s0:c1,c2",x-n="a,ro",log-file="/a,b=c",rootcontext=u:r:t:s0,noexec)", false,
      options);
  ASSERT_TRUE(parsed) << parsed.error();
  EXPECT_EQ(options.contexts, R"(context="system_u:object_r:tmp_t:s0:c1,c2",rootcontext="u:r:t:s0")");
  EXPECT_EQ(options.log_file, "/a,b=c");
  EXPECT_EQ(options.mount_flags, static_cast<unsigned long>(MS_NOEXEC));
  EXPECT_THAT(refused(R"(log-file="/a,ro)"), HasSubstr("missing closing double quote"));
  EXPECT_THAT(refused(R"(context=a","b)"), HasSubstr("must be a security context"));
  EXPECT_EQ(without_effect(R"(log-file="/a,b",secret="/s",enable-ino32)", "secret=/s"),
            R"(log-file="/a,b",enable-ino32)");
}

TEST(MountOptions, LetterCaseAndSingleQuotes_MakeNoDifference) {
  MountOptions options;
  const auto parsed = parse_mount_options(
      "log-level=Warn,transport=TCP,direct-io-mode=AUTO,on-brick-down=Error,log-file='/a b',secret=/it's", false,
      options);
  ASSERT_TRUE(parsed) << parsed.error();
  EXPECT_EQ(options.log_level, "warning");
  EXPECT_FALSE(options.unix_sockets);
  EXPECT_EQ(options.on_brick_down, client::OnBrickDown::kError);
  EXPECT_EQ(options.log_file, "/a b");
  EXPECT_EQ(options.secret, "/it's");
}

TEST(MountOptions, BackupServers_MayBeIpv6Addresses) {
  const auto servers = [](const std::string& value) {
    MountOptions options;
    EXPECT_TRUE(parse_mount_options("backup-volfile-servers=" + value, false, options)) << value;
    return options.servers;
  };
  EXPECT_THAT(servers("2001:db8::1"), testing::ElementsAre("2001:db8::1"));
  EXPECT_THAT(servers("[2001:DB8::1]:h:[::1]"), testing::ElementsAre("2001:db8::1", "h", "::1"));
  EXPECT_THAT(servers(R"("::1,a:b")"), testing::ElementsAre("::1", "a", "b"));
  EXPECT_THAT(servers(""), testing::IsEmpty());
  for (const char* value : {"a:b:", ":a:b", R"("a, b")"}) EXPECT_THAT(servers(value), testing::ElementsAre("a", "b"));
  for (const char* value : {"a::b:h", "fd00::1:fd00::2", "[::1", "::1:h"})
    EXPECT_THAT(refused(std::string("backup-volfile-servers=") + value), HasSubstr("in brackets")) << value;
}

TEST(MountOptions, OfGlusterfsThatTuneIt_AreTaken) {
  EXPECT_EQ(refused("volfile-check,volfile-check=yes,process-name=x,xlator-option=*dht.lookup-unhashed=no,"
                    "xlator-option=transport.address-family=inet6,localtime-logging,capability,fopen-keep-cache,"
                    "fopen-keep-cache=off,kernel-writeback-cache=on,attr-times-granularity=1,auto-invalidation=no,"
                    "congestion-threshold=48,reader-thread-count=4,inode-table-size=1,invalidate-limit=0,resolve-gids,"
                    "no-root-squash,no-root-squash=yes,root-squash=off,thin-client,global-threading,mem-accounting,"
                    "event-history=on,io-engine=legacy,halo-max-latency=5,halo-min-replicas=1,halo-max-replicas=2,"
                    "fuse-flush-handle-interrupt=on,fuse-setlk-handle-interrupt=on,fuse-handle-copy_file_range=on,"
                    "fuse-dev-eperm-ratelimit-ns=1,mand,lazyatime,direct-io-mode=FALSE"),
            "");
}

TEST(MountOptions, OfGlusterfsThatWouldMislead_AreRefusedUnlessSloppy) {
  for (const char* option : {"worm", "aux-gfid-mount", "dump-fuse=/tmp/x", "root-squash=on", "no-root-squash=no",
                             "xlator-option=*.read-only=on"}) {
    EXPECT_THAT(refused(option), HasSubstr("is not supported: ")) << option;
    MountOptions options;
    EXPECT_TRUE(parse_mount_options(option, true, options)) << option;
  }
}

TEST(MountOptions, OfGlusterfsThatAreHeeded_AreTaken) {
  MountOptions options;
  const auto parsed = parse_mount_options(
      R"(enable-ino32,oom-score-adj=-900,volume-id=/vol,fuse-mountopts="noatime,nodev")", false, options);
  ASSERT_TRUE(parsed) << parsed.error();
  EXPECT_TRUE(options.ino32);
  EXPECT_EQ(options.oom_score_adj, -900);
  EXPECT_THAT(options.volume_names, testing::ElementsAre("vol"));
  EXPECT_EQ(options.mount_flags, static_cast<unsigned long>(MS_NOATIME | MS_NODEV));
  EXPECT_THAT(refused("oom-score-adj=1001"), HasSubstr("-1000 to 1000"));
  EXPECT_THAT(refused("fuse-mountopts=nonsense"), HasSubstr("unknown mount option"));
  EXPECT_THAT(refused("fuse-mountopts=fuse-mountopts=ro"), HasSubstr("cannot be nested"));
}

TEST(MountOptions, SeveralFlags_AddUp) {
  EXPECT_THAT(join_option_flags({"voldfs", "-o", "ro", "a", "-onodev", "--o=noexec", "--", "-o", "x"}),
              testing::ElementsAre("voldfs", "--o=ro,nodev,noexec", "a", "--", "-o", "x"));
  EXPECT_THAT(join_option_flags({"voldfs", "a", "-o"}), testing::ElementsAre("voldfs", "a", "-o"));
}

TEST(MountOptions, Sloppy_PassesOver) {
  MountOptions options;
  EXPECT_TRUE(parse_mount_options("whatever=1,ro", true, options));
  EXPECT_EQ(options.mount_flags, static_cast<unsigned long>(MS_RDONLY));
}

}  // namespace
}  // namespace voldfs::fuse
