import re


def slug(title: str) -> str:
    """Return the words of a title in lower case, joined by hyphens."""
    return "-".join(re.findall(r"\w+", title.lower()))
