import pytest

import creto
from creto._config import read_token


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_token_file_is_read(tmp_path, encoding):
    (tmp_path / "token").write_bytes("secret\r\n".encode(encoding))
    assert read_token(tmp_path / "token") == "secret"


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16-le", "utf-32"])
def test_other_encodings_are_refused(tmp_path, encoding):
    (tmp_path / "token").write_bytes("secrët\n".encode(encoding))
    with pytest.raises(creto.ConfigurationError, match="token is not UTF-8 text; save it") as error:
        read_token(tmp_path / "token")
    assert error.value.__context__ is None
