"""A package index of the directory wheels, and an API that requires the key in the file api-key."""

import ssl
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

KEY = Path("api-key").read_text()


class Handler(SimpleHTTPRequestHandler):
    def translate_path(self, path: str) -> str:
        """Every project's page lists all wheels, and pip picks the right one."""
        return str(Path("wheels", Path(path).name if path.endswith(".whl") else ""))

    def do_GET(self) -> None:
        if self.headers["Host"] == "pypi.example.test":
            super().do_GET()
            return
        authorization = self.headers["Authorization"]
        print(self.headers["Host"], authorization, flush=True)
        if authorization != f"Bearer {KEY}":
            self.send_error(401)
            return
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"the key is valid")

    def log_message(self, *_: object) -> None:
        pass


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("server.pem", "server.key")
with ThreadingHTTPServer(("127.0.0.1", 18443), Handler) as server:
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    server.serve_forever()
