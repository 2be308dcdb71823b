#!/usr/bin/env python3
"""Runs check_layers.sh on toy trees, each with one fault or with something that only looks like one."""

import subprocess
import tempfile
import unittest
from pathlib import Path

TABLE = """
folder brick
folder dht
  uses brick
  rooms map node . repair
folder mgmt
  uses dht/map
  rooms state
"""
HEADERS = ["brick/a.h", "dht/a.h", "dht/map/a.h", "dht/node/a.h", "dht/repair/a.h", "mgmt/a.h", "mgmt/state/a.h",
           "tests/lib/a.h"]
SPREAD = "is defined in more than 2 .cc files: dht/0.cc dht/1.cc dht/2.cc"


def in_files(*texts: str) -> dict[str, str]:
    return {f"dht/{i}.cc": f"namespace v::dht {{\n{text}\n}}\n" for i, text in enumerate(texts)}


class Layers(unittest.TestCase):
    def expect(self, files: dict[str, str], *faults: str, table: str = TABLE) -> None:
        with tempfile.TemporaryDirectory() as top:
            Path(top, "fuse").mkdir()
            Path(top, "tools").mkdir()
            for name, text in {**dict.fromkeys(HEADERS, "#pragma once\n"), "tests/lint/layers.txt": table,
                               **files}.items():
                Path(top, name).parent.mkdir(parents=True, exist_ok=True)
                Path(top, name).write_text(text)
            run = subprocess.run([Path(__file__).with_name("check_layers.sh"), top], stdout=subprocess.PIPE,
                                 stderr=subprocess.STDOUT, text=True)
        self.assertEqual((run.stdout.splitlines(), run.returncode), (list(faults), 1 if faults else 0))

    def test_includes_downwards_pass(self) -> None:
        self.expect({
            "dht/node/b.cc": '#include "dht/node/a.h"\n#include "dht/map/a.h"\n#include "brick/a.h"\n#include <map>\n',
            "dht/b.cc": '#include "dht/node/a.h"\n',
            "dht/repair/b.cc": '#include "dht/a.h"\n',
            "mgmt/b.cc": '#include "mgmt/state/a.h"\n#include "dht/map/a.h"\n',
            "tests/unit/dht/map/b_test.cc": '#include "mgmt/a.h"\n#include "tests/lib/a.h"\n',
        })

    def test_other_includes_fail(self) -> None:
        for room, included in [("dht/map", "dht/node"), ("dht/node", "dht"), ("dht", "dht/repair"),
                               ("mgmt/state", "mgmt"), ("mgmt", "dht/node"), ("mgmt", "dht"), ("mgmt", "brick"),
                               ("brick", "dht/map"), ("dht", "tests/lib")]:
            with self.subTest(room=room, included=included):
                self.expect({f"{room}/b.cc": f'#include "{included}/a.h"\n#include <{included}/a.h>\n'},
                            *(f"{room}/b.cc:{line}: {room} may not include {included}/a.h" for line in (1, 2)))

    def test_relative_include_fails(self) -> None:
        self.expect({"dht/map/b.cc": '#include "../a.h"\n'},
                    'dht/map/b.cc:1: "../a.h" is no path from the top of the repository')

    def test_unknown_rooms_fail(self) -> None:
        self.expect({"dht/map/deep/b.cc": "", "other/b.cc": "", "tests/unit/dht/gone/b_test.cc": ""},
                    "dht/map/deep: is no room of tests/lint/layers.txt",
                    "other: is no room of tests/lint/layers.txt",
                    "tests/unit/dht/gone: mirrors no room of tests/lint/layers.txt")

    def test_wrong_table_fails(self) -> None:
        for more, fault in [("rooms gone", ": mgmt/gone has no sources"),
                            ("rooms state", ": mgmt/state is listed twice"),
                            ("uses mgmt", ":9: mgmt is not in an earlier entry"),
                            ("room x", ":9: expected 'folder PATH', 'uses PATH...' or 'rooms NAME...'")]:
            with self.subTest(more):
                self.expect({}, f"tests/lint/layers.txt{fault}", table=TABLE + more)

    def test_class_in_three_files_fails(self) -> None:
        for third in ["Node::Node(int a) : a_{a}, b_(a) {}", "Node::~Node() = default;", "int Node::count = 0;",
                      "std::function<void(int)>\nNode::c(Options o = {}) const {}", "bool Node::operator<(Node o) {}",
                      "template <class T>\nauto Node::c(T t) -> T {}", "class Node final : public Base {};",
                      "int f() { g('{', \"{\", 1'000, R\"x(\"{)x\"); }  // {\nvoid Node::c() {}",
                      "namespace {\nint f();\n}\nvoid Node::c() {}", "}\nnamespace v {\nvoid dht::Node::c() {}"]:
            with self.subTest(third):
                self.expect(in_files("void Node::a() {}", "Node& Node::b() {}", third), f"v::dht::Node {SPREAD}")

    def test_nested_class_in_three_files_fails(self) -> None:
        self.expect(in_files("struct Volume::Impl {};", "void Volume::Impl::a() {}", "Volume::Impl::~Impl() {}"),
                    f"v::dht::Volume::Impl {SPREAD}")

    def test_namesakes_and_uses_do_not_count(self) -> None:
        for third in ["}\nnamespace v::mgmt {\nvoid Node::c() {}", "void Node::Impl::c() {}", "void A::Node::c() {}",
                      "Node::Kind f() { Node::c(); }", "const Node::Kind k = Node::c();", "// void Node::c() {}",
                      "using Node::Kind;", "class Node;", "struct Node::Part;", "A::A() : a_{1}, Node::Base(2) {}",
                      "namespace {\nstruct Node { void c(); };\n}\nvoid Node::c() {}"]:
            with self.subTest(third):
                self.expect(in_files("void Node::a() {}", "void Node::b() {}", third))

    def test_conventions_of_files(self) -> None:
        self.expect({"dht/b.h": '#include <gflags/gflags.h>\nint a = spdlog::info("It is down");\n'},
                    "dht/b.h: no #pragma once",
                    "dht/b.h: includes gflags; flags belong to main files, libraries take an options struct",
                    'dht/b.h:2:int a = spdlog::info("It is down");: a log line begins with an event in snake_case')


if __name__ == "__main__":
    unittest.main()
