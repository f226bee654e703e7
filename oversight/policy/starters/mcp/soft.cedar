// Every tool call needs approval unless it is listed here, so a server's new tools need it too.
// These are read-only tools of the MCP filesystem server, started with "creto mcp --name files".
@id("tool-calls")
@oversight("tools")
forbid (principal, action in Action::"mcp", resource)
unless {
  [
    Action::"mcp.files.get_file_info",
    Action::"mcp.files.list_allowed_directories",
    Action::"mcp.files.list_directory",
    Action::"mcp.files.read_text_file",
    Action::"mcp.files.search_files"
  ].contains(action)
};
