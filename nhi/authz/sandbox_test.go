package authz

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// sandboxRequest reads "HOST", "HOST PORT" or "HOST PORT METHOD PATH".
func sandboxRequest(text string) *Request {
	f := strings.Fields(text)
	req := &Request{
		PrincipalType: TypeAgent, Principal: "bot", Action: ActionResolve, ResourceType: TypeResource, Resource: f[0],
		Context: map[string]Value{KeySandbox: Long(7), "template": String("python"), "host": String(f[0])},
	}
	if len(f) > 1 {
		port, _ := strconv.ParseInt(f[1], 10, 64)
		req.Action, req.Context["port"] = ActionConnect, Long(port)
	}
	if len(f) > 2 {
		req.Action, req.Context["method"], req.Context["path"] = ActionRequest, String(f[2]), String(f[3])
	}
	return req
}

// numbered gives each line an ID, and expands the abbreviations of these tests.
func numbered(prefix, annotation string, lines []string) (text []byte) {
	r := strings.NewReplacer(
		"EGRESS", `action in Action::"egress"`, "CONNECT", `action == Action::"egress.connect"`, "REQUEST", `action == Action::"egress.request"`,
		"RESOLVE", `action == Action::"egress.resolve"`, "API", `resource == Resource::"api.test"`)
	for i, line := range lines {
		text = fmt.Appendf(text, "@id(\"%s%d\") %s %s;\n", prefix, i, annotation, r.Replace(line))
	}
	return text
}

func TestEgressDecisions(t *testing.T) {
	const all = `permit (principal, EGRESS, API)`
	for name, c := range map[string]struct {
		hard, soft, guard []string
		want              map[string]string
	}{
		"a permit for every action": {
			hard: []string{`permit (principal, action, resource)`, `permit (principal, action, API) when { context.missing }`},
			want: map[string]string{"api.test": "deny", "api.test 443": "deny", "api.test 443 GET /": "deny"},
		},
		"one host": {
			hard: []string{all},
			want: map[string]string{"api.test": "allow", "b.test": "deny", "api.test 443": "pass", "api.test 22": "deny", "api.test 80 PUT /": "allow", "api.test 22 GET /": "deny"},
		},
		"wildcard and ports": {
			hard: []string{`permit (principal, EGRESS, resource) when { [443, 5432].contains(context.port) && context.host like "*.test" }`},
			want: map[string]string{"db.test": "allow", "db.example": "deny", "db.test 5432": "pass", "db.test 80": "deny"},
		},
		"an excluded port is not opened by another permit": {
			hard: []string{all, `permit (principal, EGRESS, resource) unless { context.port == 22 }`},
			want: map[string]string{"api.test 22": "deny"},
		},
		"method and path in the group": {
			hard: []string{all + ` when { context.method == "GET" && context.path like "/v1/*" }`},
			want: map[string]string{"api.test": "allow", "api.test 443": "inspect", "api.test 443 GET /v1/a": "allow", "api.test 443 GET /v2": "deny", "api.test 443 PUT /v1/a": "deny"},
		},
		"only a request permit": {
			hard: []string{`permit (principal, REQUEST, API) when { context.method == "GET" }`},
			want: map[string]string{"api.test": "allow", "b.test": "deny", "api.test 443": "inspect", "api.test 443 GET /": "allow", "api.test 443 PUT /": "deny"},
		},
		"only a name permit": {
			hard: []string{`permit (principal, RESOLVE, API)`},
			want: map[string]string{"api.test": "allow", "api.test 443": "deny", "api.test 443 GET /": "deny"},
		},
		"a connection permit covers requests": {
			hard: []string{`permit (principal, CONNECT, resource)`, `forbid (principal, REQUEST, API) when { context.method == "PUT" }`},
			want: map[string]string{"b.test 443": "pass", "api.test 443": "inspect", "api.test 443 GET /": "allow", "api.test 443 PUT /": "deny p1"},
		},
		"unless the host has request permits": {
			hard: []string{`permit (principal, CONNECT, resource) when { context.port == 8443 }`, `permit (principal, REQUEST, API) when { context.method == "GET" }`},
			want: map[string]string{"b.test 8443": "pass", "api.test 8443": "inspect", "api.test 8443 GET /": "allow", "api.test 8443 PUT /": "deny"},
		},
		"even for another agent or template": {
			hard: []string{`permit (principal, CONNECT, resource)`, `permit (principal == Agent::"other", REQUEST, API) when { context.template == "go" }`},
			want: map[string]string{"b.test 443": "pass", "api.test 443": "inspect", "api.test 443 GET /": "deny"},
		},
		"a forbid stops later steps": {
			hard: []string{all, `forbid (principal, RESOLVE, resource)`},
			want: map[string]string{"api.test": "deny p1", "api.test 443": "deny p1", "api.test 443 GET /": "deny p1"},
		},
		"a forbid for every action": {
			hard: []string{all, `forbid (principal, action, resource) when { context has path && context.path like "*.env" }`},
			want: map[string]string{"api.test 443": "inspect", "api.test 443 GET /.env": "deny p1", "api.test 443 GET /": "allow"},
		},
		"a forbid that reads the whole context": {
			hard: []string{all, `forbid (principal, EGRESS, resource) when { {c: context}.c.method == "PUT" }`},
			want: map[string]string{"api.test 443": "inspect", "api.test 443 PUT /": "deny p1"},
		},
		"a field that never becomes known": {
			hard: []string{all, `forbid (principal, CONNECT, resource) when { context.method == "PUT" }`},
			want: map[string]string{"api.test 443": "error p1", "api.test 443 GET /": "error p1"},
		},
		"a misspelled field": {
			hard: []string{all, `forbid (principal, REQUEST, resource) when { context.verb == "PUT" }`},
			want: map[string]string{"api.test 443": "inspect", "api.test 443 GET /": "error p1"},
		},
		"guards": {
			hard: []string{all}, guard: []string{`forbid (principal, EGRESS, resource) unless { context.method == "GET" }`},
			want: map[string]string{"api.test 443": "inspect", "api.test 443 GET /": "allow", "api.test 443 PUT /": "deny g0"},
		},
		"approval of a host": {
			hard: []string{all}, soft: []string{`forbid (principal, EGRESS, resource)`},
			want: map[string]string{"api.test": "allow", "api.test 443": "approval s0", "api.test 443 GET /": "approval s0", "b.test 443": "deny"},
		},
		"approval of a method": {
			hard: []string{all}, soft: []string{`forbid (principal, EGRESS, resource) when { context.method == "PUT" }`},
			want: map[string]string{"api.test 443": "inspect", "api.test 443 GET /": "allow", "api.test 443 PUT /": "approval s0"},
		},
	} {
		e, err := Compile(Bundle{Hard: numbered("p", "", c.hard), Soft: numbered("s", `@oversight("ops")`, c.soft)})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		guard, err := CompileGuard(numbered("g", "", c.guard))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for text, want := range c.want {
			req, guards := sandboxRequest(text), []*Guard{guard}
			d := e.Decide(req, nil, guards, Epochs{})
			got := []string{"deny"}
			switch {
			case len(d.Errors) > 0:
				got[0], d.Policies = "error", d.Errors
			case d.Outcome == NeedsOversight:
				got[0] = "approval"
			case d.Outcome == Allow && req.Action == ActionConnect:
				got[0], d.Policies = map[bool]string{true: "inspect", false: "pass"}[e.InspectsRequests(req, guards)], nil
			case d.Outcome == Allow:
				got[0], d.Policies = "allow", nil
			}
			for _, id := range d.Policies {
				got = append(got, id[strings.Index(id, "/")+1:])
			}
			if got := strings.Join(got, " ") + d.Invalid; got != want {
				t.Errorf("%s: %s: got %s, want %s", name, text, got, want)
			}
		}
	}
}

func TestEgressPorts(t *testing.T) {
	e, err := Compile(Bundle{Hard: numbered("p", "", []string{
		`permit (principal, EGRESS, API) when { context.chain_depth < 3 && [8443, 5432].contains(context.port) }`,
		`permit (principal, CONNECT, resource) when { context.host == "db.test" && context.port == 3306 }`,
		`forbid (principal, EGRESS, API) when { context.port == 22 }`,
	})})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := e.EgressPorts(sandboxRequest("api.test")), []uint16{80, 443, 5432, 8443}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestSandboxActionsNeedTheirOwnPermit(t *testing.T) {
	req := sandboxRequest("github")
	req.Action = ActionSecret
	for hard, want := range map[string]Outcome{
		DefaultHard: Deny,
		`@id("p") permit (principal, action in Action::"egress", resource);`:                           Deny,
		`@id("p") permit (principal, action == Action::"secret.use", resource == Resource::"github");`: Allow,
	} {
		e, err := Compile(Bundle{Hard: []byte(hard)})
		if err != nil {
			t.Fatal(err)
		}
		if got := e.Decide(req, nil, nil, Epochs{}).Outcome; got != want {
			t.Errorf("%s: got %v, want %v", hard, got, want)
		}
	}
	// An application's own operation of that name keeps its meaning.
	delete(req.Context, KeySandbox)
	e, _ := Compile(DefaultBundle())
	if got := e.Decide(req, nil, nil, Epochs{}).Outcome; got != Allow {
		t.Errorf("without a sandbox: got %v, want allow", got)
	}
}
