# Run with: creto policy test
tests:
  - name: reading needs no approval
    operation: mcp.files.read_text_file
    resource: tools
    parameters: {path: notes.txt}
    expect: allow

  - name: writing needs approval
    operation: mcp.files.write_file
    resource: tools
    parameters: {path: notes.txt, content: hello}
    expect: approval
    chains: [tools]

  - name: an unknown tool needs approval
    operation: mcp.files.new_tool
    resource: tools
    expect: approval

  - name: another server's tools need approval
    operation: mcp.database.read_text_file
    resource: tools
    expect: approval

  - name: a path to secrets is denied
    operation: mcp.files.read_text_file
    resource: tools
    parameters: {path: app/.env}
    expect: deny
    rules: [no-secret-files]
