"""Builds the documentation in bin/site. Run it with `make site`.

The site has the repository's layout, so relative links need few changes. It starts at README.md
and includes every page, image and source file that a link reaches.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

STAGE = Path("bin/site-source")
FENCE = re.compile(r"(?ms)(^```.*?^```$)")
CODE_OR_LINK = re.compile(r"`[^`]+`|\]\((?!\w+:)([^)#\s]+)")


def navigation() -> list[dict[str, object]]:
    """Returns a section for each heading of docs/README.md, with the pages of its table."""
    nav: list[dict[str, object]] = [{"Overview": "README.md"}, {"All pages": "docs/README.md"}]
    for group in Path("docs/README.md").read_text().split("\n## ")[1:]:
        rows = re.findall(r"(?m)^\| \[(.+?)\]\((.+?)\)", group)
        pages = [{title: os.path.normpath(f"docs/{link}")} for title, link in rows]
        nav.append({group.partition("\n")[0]: pages})
    return nav


def stage(source: Path) -> Path:
    """Stages a file or directory and all that it links to, and returns its path in the site."""
    if (source / "README.md").is_file():
        source /= "README.md"
    page = source if source.suffix in (".md", ".png") else Path(f"{source}.md")
    page = Path(*(part.lstrip(".") for part in page.parts))  # Zensical skips hidden files
    out = STAGE / page
    if out.exists():
        return page
    out.parent.mkdir(parents=True, exist_ok=True)
    if page.suffix != source.suffix:
        out.write_text(source_page(source))
        return page
    shutil.copyfile(source, out)  # first, so that a cycle of links ends
    if source.suffix == ".md":
        parts = FENCE.split(source.read_text())
        text = "".join(part if n % 2 else convert(part, source) for n, part in enumerate(parts))
        out.write_text(re.sub(r"(?m)^( *```\w+) [\w-]+$", r"\1", text))  # drops the tests' labels
    return page


def source_page(source: Path) -> str:
    """Returns a page, left out of the search, with a file's text or a directory's names."""
    text = "\n".join(sorted(os.listdir(source))) if source.is_dir() else source.read_text()
    return f"---\nsearch: {{exclude: true}}\n---\n# `{source}`\n\n````{source.suffix[1:]}\n{text}\n````\n"


def convert(prose: str, page: Path) -> str:
    """Stages the targets of links, and adapts GitHub's Markdown to Python-Markdown."""

    def follow(match: re.Match[str]) -> str:
        if match[1] is None:
            return match[0].replace(r"\|", "|")  # GitHub needs this escape in a table's code
        target = Path(os.path.normpath(page.parent / match[1]))
        if target.is_absolute() or ".." in target.parts or not target.exists():
            sys.exit(f"{page}: link {match[1]} leads to no file in the repository")
        return "](" + os.path.relpath(stage(target), page.parent)

    prose = re.sub(r"(?m)^  ", "    ", prose)  # a list's contents need four spaces
    return CODE_OR_LINK.sub(follow, prose)


if __name__ == "__main__":
    shutil.rmtree(STAGE, ignore_errors=True)
    stage(Path("README.md"))
    config = Path("bin/zensical.yml")
    config.write_text(f"{Path('tools/site/zensical.yml').read_text()}nav: {json.dumps(navigation())}\n")
    sys.exit(subprocess.call([sys.executable, "-m", "zensical", "build", "--clean", "--strict", "-f", config]))
