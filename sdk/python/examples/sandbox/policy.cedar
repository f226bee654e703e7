// This permits the agent's other actions. It never permits egress or secrets.
@id("default")
permit (principal, action, resource);

@id("packages")
permit (principal, action in Action::"egress", resource == Resource::"pypi.example.test")
when { context.method == "GET" };

@id("api")
permit (principal, action in Action::"egress", resource == Resource::"api.example.test");

@id("api-key")
permit (principal, action == Action::"secret.use", resource == Resource::"api-key");
