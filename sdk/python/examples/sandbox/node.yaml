images:
  host: true

# All names lead to server.py, so only the policy keeps the sandbox from the last.
egress:
  hosts:
    pypi.example.test:443: 127.0.0.1:18443
    api.example.test:443: 127.0.0.1:18443
    other.example.test:443: 127.0.0.1:18443
  ca_files: [server.pem]

secrets:
  items:
    api-key:
      file: api-key
      env: API_KEY
      hosts: [api.example.test]
