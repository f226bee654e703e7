package mcpgate

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"
	"unique"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/toolcheck"
	"github.com/creto-systems/creto/oversight/tooldef"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// definitionLifetime is how long an approved call relies on a listing. Many servers do not announce
	// their changes, and many clients list only once.
	definitionLifetime = 5 * time.Minute
	// A gate remembers this much of a client's listing. It asks the server for any other tool.
	maxListedTools = 4096
	maxListedBytes = 16 << 20
	maxListPages   = 1000
)

// definition is a tool as the server listed it.
type definition struct {
	json   unique.Handle[string] // shared by the sessions of a gateway; empty if the server lacks the tool
	listed time.Time             // zero once the server has announced a change
	digest nhi.Digest            // computed at the first call
}

func (d definition) canonical() []byte { return tooldef.Canonical([]byte(d.json.Value())) }

// definitions has the tools that a gate's client saw. It is safe for concurrent use.
type definitions struct {
	server tooldef.Server

	mu       sync.Mutex
	tools    map[string]definition
	size     int
	listings map[jsonrpc.ID]listing // unanswered
}

// listing is a tools/list request.
type listing struct {
	firstPage bool
	response  chan<- *jsonrpc.Response // set if the request is the gate's own
	sent      time.Time
}

// toolPage is a result of tools/list.
type toolPage struct {
	tools map[string][]byte
	next  string
}

func parseToolPage(result json.RawMessage) toolPage {
	members := ParseObject(result)
	var tools []json.RawMessage
	_ = json.Unmarshal(members["tools"], &tools) // a client finds no tool in anything else
	return toolPage{tooldef.ByName(tools), members.Text("nextCursor")}
}

func (s *definitions) expect(id jsonrpc.ID, l listing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.sent = time.Now()
	putBounded(s.listings, id, l, func(l listing) time.Time { return l.sent })
}

// observe reads a response if it is a listing, and reports whether it answers the gate's own request.
func (s *definitions) observe(resp *jsonrpc.Response) (own bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, ok := s.listings[resp.ID]
	delete(s.listings, resp.ID)
	switch {
	case l.response != nil:
		l.response <- resp
		return true
	case !ok || resp.Error != nil:
		return false
	case l.firstPage:
		s.tools, s.size = map[string]definition{}, 0
	}
	for name, text := range parseToolPage(resp.Result).tools {
		if earlier := s.tools[name]; earlier != (definition{}) && earlier.json.Value() != "" {
			text = tooldef.Merge([]byte(earlier.json.Value()), text)
		}
		delete(s.tools, name)
		if s.size += len(text); len(s.tools) < maxListedTools && s.size <= maxListedBytes {
			s.tools[name] = definition{json: unique.Make(string(text)), listed: time.Now()}
		}
	}
	return false
}

// expire follows the server's announcement of a change.
func (s *definitions) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, d := range s.tools {
		d.listed = time.Time{}
		s.tools[name] = d
	}
}

// get returns a tool's definition, which is zero if it is unknown.
func (s *definitions) get(tool string) definition {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, ok := s.tools[tool]
	if ok && d.digest == (nhi.Digest{}) {
		d.digest = s.digestOf(d)
		s.tools[tool] = d
	}
	return d
}

func (s *definitions) digestOf(d definition) nhi.Digest {
	return tooldef.Digest(s.server.ID, sha256.Sum256(d.canonical()))
}

func (s *definitions) set(tool string, d definition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, replaces := s.tools[tool]; !replaces {
		if s.size += len(d.json.Value()); len(s.tools) >= 2*maxListedTools || s.size > 2*maxListedBytes {
			s.tools, s.size = map[string]definition{}, len(d.json.Value())
		}
	}
	s.tools[tool] = d
}

// fetchDefinition asks the server for the tool of a call, on behalf of that call's client.
func (g *gate) fetchDefinition(ctx context.Context, c *call) (definition, error) {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	params := Object{}
	// A stateless request names its version and its client. The rest, such as a progress token, is the call's.
	meta := c.params.Child("_meta")
	maps.DeleteFunc(meta, func(key string, _ json.RawMessage) bool {
		return key != "io.modelcontextprotocol/protocolVersion" && !strings.HasPrefix(key, "io.modelcontextprotocol/client")
	})
	if len(meta) > 0 {
		params["_meta"] = Marshal(meta)
	}
	var found [][]byte
	for range maxListPages {
		page, err := g.fetchPage(ctx, params)
		if err != nil {
			return definition{}, toolcheck.NotRun("an approval covers one definition of a tool, and the MCP server did not list its tools: %v. Try again later.", err)
		}
		if text, ok := page.tools[c.tool]; ok {
			found = append(found, text)
		}
		if params["cursor"] = Marshal(page.next); page.next == "" {
			var text []byte
			if len(found) > 0 {
				text = tooldef.Merge(found...)
			}
			d := definition{json: unique.Make(string(text)), listed: time.Now()}
			d.digest = g.definitions.digestOf(d)
			return d, nil
		}
	}
	return definition{}, toolcheck.NotRun("the MCP server's list of tools has more than %d pages.", maxListPages)
}

func (g *gate) fetchPage(ctx context.Context, params Object) (toolPage, error) {
	id, _ := jsonrpc.MakeID("creto-" + rand.Text()) // a string is a valid ID
	response := make(chan *jsonrpc.Response, 1)
	g.definitions.expect(id, listing{response: response})
	if err := g.server.Write(ctx, &jsonrpc.Request{ID: id, Method: "tools/list", Params: Marshal(params)}); err != nil {
		return toolPage{}, err
	}
	select {
	case resp := <-response:
		if e, ok := errors.AsType[*jsonrpc.Error](resp.Error); ok && e.Code == jsonrpc.CodeMethodNotFound {
			return toolPage{}, nil
		}
		if errors.Is(resp.Error, ErrNoResponse) { // its text warns that a tool may have run
			return toolPage{}, errors.New("it did not answer")
		}
		return parseToolPage(resp.Result), resp.Error
	case <-ctx.Done():
		return toolPage{}, fmt.Errorf("it did not answer in %s", g.Timeout)
	}
}

// currentDefinition returns the definition of a call's tool, and asks the server if that is old.
func (g *gate) currentDefinition(ctx context.Context, c *call, seen definition) (definition, error) {
	d := g.definitions.get(c.tool)
	if time.Since(d.listed) < definitionLifetime {
		return d, nil
	}
	announced := d.listed.IsZero()
	d, err := g.fetchDefinition(ctx, c)
	if err == nil && !announced && d.digest != seen.digest {
		// No approval could cover a definition that differs in every listing, as one with the time does.
		// The one that the caller saw then stays.
		var again definition
		if again, err = g.fetchDefinition(ctx, c); again.digest != d.digest && again.digest != seen.digest {
			d, d.listed = seen, time.Now()
		}
	}
	if err == nil {
		g.definitions.set(c.tool, d)
	}
	return d, err
}

// authorizeDefinition is Checker.Authorize for one definition of a call's tool. If that has changed
// since it was approved, the call asks again.
func (g *gate) authorizeDefinition(ctx context.Context, c *call, request toolcheck.Call) (*toolcheck.Execution, error) {
	const maxAttempts = 3
	d, deadline := g.definitions.get(c.tool), time.Now().Add(request.Wait)
	if d.listed.IsZero() { // after an announced change, the tool is listed again if the call needs approval
		d = definition{}
	}
	for range maxAttempts {
		request.References = tooldef.Reference{Address: g.Server.Address, Digest: d.digest}.Memory()
		request.Place = hex.EncodeToString(g.Server.ID[:]) + hex.EncodeToString(d.digest[:])
		e, err := g.checker.Authorize(context.WithValue(ctx, definitionKey{}, d), request)
		switch {
		case errors.Is(err, tooldef.ErrNeeded):
			if d, err = g.fetchDefinition(ctx, c); err != nil {
				return nil, err
			}
			g.definitions.set(c.tool, d)
		case err != nil || !e.Approved || d.digest == nhi.Digest{}: // below feature level 9, nothing is needed
			return e, err
		default:
			approved := d
			if d, err = g.currentDefinition(ctx, c, approved); err == nil && d.digest == approved.digest {
				return e, nil
			}
			if err := g.checker.Report(context.WithoutCancel(ctx), e, false); err != nil {
				g.Logf("the outcome will be unknown: %v", err)
			}
			if err != nil {
				return nil, err
			}
		}
		request.Wait = max(0, time.Until(deadline))
	}
	return nil, toolcheck.NotRun("the tool's definition keeps changing. Try again later.")
}

type definitionKey struct{}

// definitionSender is a connection to the cluster that repeats a request with the text of its tool's
// definition, if the cluster needs that.
type definitionSender struct {
	grpc.ClientConnInterface
	server tooldef.Server
}

// Invoke returns tooldef.ErrNeeded if the definition in the context is unknown.
func (s definitionSender) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	err := s.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
	req, ok := args.(*cretov1.RequestApprovalRequest)
	if !ok || !needsDefinition(err) {
		return err
	}
	d, _ := ctx.Value(definitionKey{}).(definition)
	if d.digest == (nhi.Digest{}) {
		return tooldef.ErrNeeded
	}
	req.Checkpoint = tooldef.New(s.server, d.canonical()).Encode()
	return s.ClientConnInterface.Invoke(ctx, method, req, reply, opts...)
}

func needsDefinition(err error) bool {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetReason() == tooldef.ReasonNeeded {
			return true
		}
	}
	return false
}
