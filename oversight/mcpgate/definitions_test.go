package mcpgate

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/oversight/tooldef"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// askForDefinition refuses a request without its tool's definition, as a node does if it asks a person.
func (f *fakeCluster) askForDefinition(req *cretov1.RequestApprovalRequest) error {
	if !f.needsDefinitions {
		return nil
	}
	reference, _ := tooldef.Split(req.GetMemory())
	d := tooldef.Decode(req.GetCheckpoint(), reference.Digest)
	if d == nil {
		return refusal.Status(codes.InvalidArgument, "needed", refusal.Info(tooldef.ReasonNeeded, "")).Err()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writes = append(f.writes, "ask:"+d.Description)
	return nil
}

func payTool(description string) string {
	return fmt.Sprintf(`"result":{"tools":[{"name":"pay","description":%q}]}`, description)
}

// answerListing expects a tools/list with some texts, and answers it.
func (p peer) answerListing(answer string, texts ...string) {
	p.t.Helper()
	var request struct{ ID json.RawMessage }
	_ = json.Unmarshal([]byte(p.expect(append(texts, "tools/list")...)), &request)
	p.say(`"id":` + string(request.ID) + "," + answer)
}

func listTools(client, server peer, description string) {
	client.say(`"id":100,"method":"tools/list"`)
	server.answerListing(payTool(description))
	client.expect(`"id":100`, description)
}

// runCall answers the gate's own listings, and then the call.
func runCall(client, server peer, id int, descriptions ...string) {
	client.t.Helper()
	client.say(toolCall(id, ""))
	for _, description := range descriptions {
		server.answerListing(payTool(description))
	}
	server.expect("tools/call")
	server.say(fmt.Sprintf(`"id":%d,"result":{}`, id))
	client.expect(`"result":{}`)
	synctest.Wait()
}

func TestCallCoversOneDefinition(t *testing.T) {
	const runs = " claim usage executed "
	for name, c := range map[string]struct {
		writes string
		test   func(client, server peer)
	}{
		"the client lists a change": {"ask:a" + runs + "ask:b" + runs, func(client, server peer) {
			listTools(client, server, "a")
			runCall(client, server, 1)
			listTools(client, server, "b")
			runCall(client, server, 2)
		}},
		"the client never lists": {"ask:a" + runs + "ask:a" + runs, func(client, server peer) {
			runCall(client, server, 1, "a")
			runCall(client, server, 2)
		}},
		"the server announces a change": {"ask:b" + runs, func(client, server peer) {
			listTools(client, server, "a")
			server.say(`"method":"notifications/tools/list_changed"`)
			client.expect("list_changed")
			runCall(client, server, 1, "b")
		}},
		"an old listing is still true": {"ask:a" + runs, func(client, server peer) {
			listTools(client, server, "a")
			time.Sleep(definitionLifetime)
			runCall(client, server, 1, "a")
		}},
		"every listing differs": {"ask:a" + runs, func(client, server peer) {
			listTools(client, server, "a")
			time.Sleep(definitionLifetime)
			runCall(client, server, 1, "b", "c")
		}},
		"a stateless call finds its tool on the second page": {"ask:a" + runs, func(client, server peer) {
			client.say(toolCall(1, `,"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","progressToken":1}`))
			server.answerListing(`"result":{"tools":[],"nextCursor":"2"}`, `"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28"}`)
			server.answerListing(payTool("a"), `"cursor":"2"`)
			server.expect("tools/call")
			server.say(`"id":1,"result":{}`)
			client.expect(`"result":{}`)
		}},
		"the listing fails": {"", func(client, server peer) {
			client.say(toolCall(1, ""))
			server.answerListing(`"error":{"code":-32603,"message":"broken"}`)
			client.expect(`"isError":true`, "did not list its tools: broken")
		}},
	} {
		t.Run(name, func(t *testing.T) { withGate(t, &fakeCluster{needsDefinitions: true}, 0, c.writes, c.test) })
	}
}

func TestUnannouncedChangeAsksAgain(t *testing.T) {
	withGate(t, &fakeCluster{needsDefinitions: true}, 0, "ask:a claim failed ask:b claim usage executed", func(client, server peer) {
		listTools(client, server, "a")
		time.Sleep(definitionLifetime)
		runCall(client, server, 1, "b", "b")
	})
}
