from slug import slug


def test_joins_words() -> None:
    assert slug("Hello World") == "hello-world"


def test_drops_punctuation() -> None:
    assert slug(" What's new? ") == "what-s-new"
