#!/usr/bin/env -S python3 -B
"""check_differences.py BUILD: what `gluster` and `voldctl --xml` do where GlusterFS gives no example."""

import sys
from xml.etree import ElementTree

import nodes

# What exporters convert without looking at a brick's status.
NUMBERS = "status port tcp pid sizeTotal sizeFree blockSize inodesTotal inodesFree clientCount".split()


def xml(node, command, exit_code=0):
    result = node.run(command)
    assert result.returncode == exit_code, result
    return ElementTree.fromstring(result.stdout)


def texts(root, path):
    return [element.text for element in root.iterfind(path)]


def says(node, command, exit_code, sentence):
    result = node.run(command)
    assert result.returncode == exit_code and sentence in result.stderr, result


def check_missing_features(node):
    for command, exit_code, reason in [
        ("snapshot clone copy monday", 0, "cannot clone a snapshot"),
        ("volume quota vol list", 2, "Quota is disabled"),
        ("volume heal vol info", 234, "nothing to heal"),
        ("volume geo-replication vol remote::copy start", 2, "voldctl mirror start COPY"),
        ("volume create r disperse 2 node1:/srv/r node2:/srv/r", 0, "`disperse`"),
        ("volume create r transport rdma node1:/srv/r", 0, "only the transport tcp"),
        ("volume status vol mem", 0, "no status of mem"),
        ("volume set all cluster.brick-multiplex on", 0, "Name a volume"),
        ("volume bogus", 1, "unrecognized word"),
        ("volume rebalance vol bogus", 1, "Usage"),
        ("--remote-host=node2:1 volume list", 1, "Connection failed"),
    ]:
        root = xml(node, f"gluster {command} --xml 2>&1", exit_code)
        assert root.findtext("opRet") == "-1" and reason in root.findtext("opErrstr"), ElementTree.tostring(root)


def check_odd_input(node):
    node.output("""echo 'volume set vol user.text "<a & b> -y"' | gluster && gluster volume set vol user.dash -y""")
    says(node, """echo 'volume reset vol "user.dash' | gluster""", 1, "not closed")
    assert texts(xml(node, "gluster volume info --xml"), ".//option/value") == ["-y", "<a & b> -y"]
    root = xml(node, r"gluster --xml volume info $'{0}\x01\xff\xef\xbf\xbf'")
    assert root.findtext("opErrstr") == r"Volume {0}\x01\xFF\xEF\xBF\xBF does not exist"
    says(node, "gluster volume stop vol", 1, "--mode=script")
    says(node, r"printf 'volume stop vol\nvolume list\n' | gluster", 1, "--mode=script")
    says(node, "gluster volume list >/dev/full", 1, "could not be written")


def check_options(node):
    says(node, "gluster volume set vol performance.cache-size 1GB", 0, "no effect")
    assert xml(node, "gluster volume set vol performance.cache-size 2GB --xml 2>&1").findtext("opRet") == "0"
    node.output("voldctl volume set vol brick.log-level warn")
    assert "\nvoldfs.brick.log-level: warn\n" in node.output("gluster volume info")
    node.output("gluster volume reset vol voldfs.brick.log-level")
    assert "log-level" not in node.output("gluster volume info")
    assert "network.ping-timeout" in texts(xml(node, "gluster volume get vol all --xml"), ".//Option")


def value_of(node, key):
    return xml(node, f"gluster volume get vol {key} --xml").findtext(".//Value")


def check_lock_timeout(node):
    own, twin = "server.lock-timeout", "server.tcp-user-timeout"
    for change, shown in [
        ("set vol network.ping-timeout 42", "20"),
        ("set vol ping-timeout 9s", "9"),
        ("set vol server.keepalive-time 2 server.keepalive-interval 2 server.keepalive-count 3", "8"),
        (f"set vol {twin} 1", "5"),
        (f"set vol {own} 30", "30"),
        (f"set vol {twin} 1m", "60"),
        (f"reset vol {own}", "8"),
        ("reset vol", "20"),
    ]:
        node.output(f"gluster volume {change}")
        assert [value_of(node, key).split()[0] for key in (own, twin)] == [shown, shown], change
    says(node, f"gluster volume set vol {own} 4", 1, "5 to 600")
    says(node, "gluster volume set vol server.keepalive-time soon", 1, "not a valid value")


def check_soft_limit(node):
    """`volume get` shows the limit in force, whichever command has set it."""
    node.output("gluster volume quota vol enable && gluster volume quota vol limit-usage / 8191PB")
    for change, percent in [
        ("voldctl volume set vol default-soft-limit 60", "60"),
        ("voldctl volume quota vol default-soft-limit 50", "50"),
        ("gluster volume quota vol default-soft-limit 0", "1"),
        ("voldctl volume reset vol all", "80"),
    ]:
        node.output(change)
        assert texts(xml(node, "gluster volume quota vol list --xml"), ".//soft_limit_percent") == [f"{percent}%"]
        assert value_of(node, "features.default-soft-limit").split()[0].rstrip("%") == percent, change
    says(node, "voldctl volume set vol default-soft-limit 40 server.lock-timeout 1", 1, "server.lock-timeout")
    assert texts(xml(node, "gluster volume quota vol list --xml"), ".//soft_limit_percent") == ["80%"]
    node.output("gluster --mode=script volume quota vol disable")


def check_names(node):
    """A node that holds a brick keeps its name."""
    says(node, "gluster peer probe 10.9.0.2", 0, "voldctl peer rename")
    assert texts(xml(node, "gluster pool list --xml"), ".//peer/hostname") == ["node2", "localhost"]
    assert texts(xml(node, "gluster --remote-host=node2 peer status --xml"), ".//peer/hostname") == ["node1"]


def check_detail(node):
    brick = xml(node, "gluster volume status vol detail --xml").find(".//node")
    block_size, blocks = map(int, node.output("stat -f -c '%S %b' /srv").split())
    assert int(brick.findtext("sizeTotal")) == block_size * blocks
    assert brick.findtext("fsName") == node.output("findmnt -n -o FSTYPE /srv").split()[-1]
    assert node.output(f"cat /proc/{brick.findtext('pid')}/comm") == "voldbrick\n"


def check_voldctl(node):
    assert node.output("voldctl --mode script v i vol") == node.output("voldctl volume info vol")
    says(node, "voldctl vol st vol", 2, "Unknown command `volume st`")
    says(node, "voldctl volume info v", 1, "Volume v does not exist")
    assert node.output("voldctl volume info vol --xml") == node.output("gluster volume info vol --xml").split("<!--")[0]
    assert xml(node, "voldctl --xml volume info '[no]'", 1).findtext("opErrstr") == "Volume [no] does not exist"
    assert xml(node, "voldctl --xml volume set vol user.a b").findtext("result/volume") == "vol"
    assert len(texts(xml(node, "voldctl --xml volume status detail"), ".//sizeFree")) == 2
    root = xml(node, "voldctl --xml volume map vol")
    assert texts(root, "result/bricks/item/node") == ["node1", "node2"]
    assert root.findtext("result/options/entry[@key='user.a']") == "b"
    for command, exit_code in [("volume start vol", 1), ("volume start", 2), ("bogus", 2), ("events", 2)]:
        assert xml(node, "voldctl --xml " + command, exit_code).findtext("opRet") == "-1"
    says(node, "voldctl --xml --json volume list", 2, "excludes")


def check_without_daemons(node1, node2):
    node1.output("gluster volume profile vol start")
    reads = ["volume list", "volume info", "volume status", "volume get vol all"]
    before = [node1.output("gluster " + read) for read in reads]
    node1.until("grep -q count-fop-hits /var/lib/voldfs/state.json")
    node1.kill_daemon()
    node2.kill_daemon()
    nodes.eventually("the same answers", lambda: [node1.output("gluster " + read) for read in reads] == before)
    says(node1, "gluster volume info", 0, "voldmgmt is not running")
    says(node1, "gluster --mode=script volume stop vol", 1, "volume stop: vol: failed: Nothing was changed")
    assert texts(xml(node1, "gluster pool list --xml 2>&1"), ".//connected") == ["0", "0"]
    assert xml(node1, "gluster volume profile vol info --xml").findtext(".//brickCount") == "2"
    assert texts(xml(node1, "voldctl volume list --xml", 3), ".//volume") == ["vol"]

    node2.power_off()
    root = xml(node1, "gluster volume status all detail --xml 2>&1")
    assert texts(root, ".//node/status") == ["1", "0"] and texts(root, ".//sizeTotal")[1] == "0"
    for kind in ("", "detail", "clients"):
        dead = xml(node1, f"gluster volume status vol {kind} --xml").findall(".//node")[1]
        numbers = [int(each.text) for each in dead.iter() if each.tag in NUMBERS]
        assert len(numbers) == {"": 4, "detail": 9, "clients": 5}[kind] and set(numbers) == {0, -1}, numbers
    assert f"\n{'Brick node2:/srv/b':44}N/A       N/A        N       N/A  \n" in node1.output("gluster volume status")

    node1.output("rm /var/lib/voldfs/state.json /etc/voldfs/state.json")
    assert node1.output("gluster volume info | grep ^Brick2") == "Brick2: node2:/srv/b\n"


def main():
    with nodes.started(2, sys.argv[1]) as (node1, node2):
        node1.output("gluster peer probe node2 && gluster volume create vol node{1,2}:/srv/b force")
        node1.output("gluster volume start vol")
        for check in (check_missing_features, check_odd_input, check_options, check_lock_timeout, check_soft_limit,
                      check_names, check_detail, check_voldctl):
            check(node1)
        check_without_daemons(node1, node2)


main()
