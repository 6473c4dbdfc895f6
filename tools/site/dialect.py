"""Translates GitHub's Markdown, in which the manual is written, for Zensical's parser.

That parser, Python-Markdown, is not a CommonMark parser. Without any warning, it turns a code block
in a list item into running text, for example. So the build also compares its output with GitHub's.
"""

import re
from collections import Counter

from markdown_it import MarkdownIt

_GITHUB = MarkdownIt("commonmark").enable("table")

_LIST_MARKER = re.compile(r"\S+ +")
_CODE_SPAN = re.compile(r"(`+).+?\1")
_BLOCKS = {"bullet_list_open", "ordered_list_open", "list_item_open", "table_open", "paragraph_open", "code_block", "fence"}
_STRUCTURAL_TAG = re.compile(r"<(blockquote|h[1-6]|li|ol|pre|td|ul)[ >]")


def to_python_markdown(markdown: str) -> str:
    """Returns Markdown that Python-Markdown renders as GitHub renders the argument."""
    lines = markdown.split("\n")
    indented = lines.copy()
    needs_blank_line = set()
    for token in _GITHUB.parse(markdown):
        if token.map is None:
            continue
        first, end = token.map
        if token.type == "list_item_open" and (marker := _LIST_MARKER.search(lines[first])):
            # The content of an item must be indented by four columns, whatever the marker's width.
            for i in range(first + 1, end):
                if lines[i].startswith(" "):
                    indented[i] = " " * (4 - len(marker[0])) + indented[i]
        if token.type == "tr_open":
            # A pipe in a code span needs no escape, and the backslash would be shown.
            indented[first] = _CODE_SPAN.sub(lambda span: span[0].replace("\\|", "|"), indented[first])
        if token.type in _BLOCKS:
            # A block cannot interrupt another. This makes every list loose, which site.css undoes.
            needs_blank_line.add(first)
    return "\n".join("\n" + line if i in needs_blank_line else line for i, line in enumerate(indented))


def differences(markdown: str, html: str) -> list[str]:
    """Describes how the structure of html differs from GitHub's rendering of markdown."""
    want = Counter(_STRUCTURAL_TAG.findall(_GITHUB.render(markdown)))
    got = Counter(_STRUCTURAL_TAG.findall(html))
    return [f"{got[tag]} <{tag}> elements instead of {want[tag]}" for tag in sorted(want | got) if got[tag] != want[tag]]
