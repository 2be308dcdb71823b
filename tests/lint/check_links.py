#!/usr/bin/env python3
"""check_links.py SOURCE: each link of the Markdown pages leads to a file and a heading that exist, each page of docs/
can be reached from README.md, and only upgrading.md names a release by its commit."""

import re
import sys
from pathlib import Path

FOLDERS = (".github", "brick", "dht", "docs", "fuse", "mgmt", "tests", "tools")
CODE = re.compile(r"^```.*?^```|`[^`\n]*`", re.MULTILINE | re.DOTALL)
LINK = re.compile(r"\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]*))?\)")
COMMIT = re.compile(r"\b(?=\d*[a-f])(?=[a-f]*\d)[0-9a-f]{7,8}\b")


def anchors(page):
    """As GitHub makes them."""
    headings = re.findall(r"^#+ (.*)", page.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def links(page):
    return [((page.parent / path).resolve() if path else page, anchor)
            for path, anchor in LINK.findall(CODE.sub("", page.read_text()))]


def broken_links(page):
    for target, anchor in links(page):
        if not target.exists():
            yield f"{page}: there is no {target}"
        elif anchor and anchor not in anchors(target):
            yield f"{page}: {target.name} has no heading #{anchor}"


def reachable(first):
    found, due = set(), [first]
    while due:
        page = due.pop()
        if page not in found and page.suffix == ".md" and page.exists():
            found.add(page)
            due += [target for target, _ in links(page)]
    return found


def main(source):
    pages = [source / "README.md", *(page for folder in FOLDERS for page in sorted((source / folder).rglob("*.md")))]
    findings = [finding for page in pages for finding in broken_links(page)]
    findings += [f"{page}: no link leads here from README.md"
                 for page in sorted(set((source / "docs").rglob("*.md")) - reachable(source / "README.md"))]

    upgrading = source / "docs/upgrading.md"
    commits = sorted(set(COMMIT.findall(upgrading.read_text())))
    if not commits:
        findings.append(f"{upgrading}: no release is named by its commit")
    for page in {*pages, *(source / "tools/packaging/man").iterdir()} - {upgrading}:
        findings += [f"{page}: names a release by {commit}" for commit in commits if commit in page.read_text()]
    return "\n".join(findings) or 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve()))
