package replay

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/oversight/toolinput"

	access "github.com/creto-systems/creto/access/kind"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// testLog is the log of a person who has signed in, and of their personal agent. An export has no
// signatures, so nothing is signed.
type testLog struct {
	*verifytest.Ledger
	tenant    *verifytest.Tenant
	agent     *verifytest.Agent
	human     nhi.ID
	account   nhi.ID
	token     nhi.Digest // of the next events
	epoch     uint64
	policy    *kind.PublishBody
	engine    *authz.Engine
	arguments bytes.Buffer
}

func newTestLog() *testLog {
	l := &testLog{Ledger: must(verifytest.New("replay", 1)), policy: new(kind.PublishBody), engine: must(authz.Compile(authz.DefaultBundle()))}
	l.tenant, l.agent, l.human, l.account = l.AddTenant(), must(l.NewAgent()), l.NewID(), l.NewID()
	fmt.Fprintf(&l.arguments, `{"format":%q,"tenant":%q,"zone":"UTC"}`+"\n", ArgumentsFormat, l.tenant.ID)
	l.event(access.Person, access.PersonBody{Human: l.human, Rule: "engineers"}, nil)
	l.event(access.Agent, access.AgentBody{Human: l.human, Agent: l.agent.ID, Account: l.account}, nil)
	return l
}

func (l *testLog) event(name string, body any, edit func(*verify.Leaf)) (index uint64) {
	ev := &nhi.Event{
		V: 1, LedgerID: l.ID, Tenant: l.tenant.ID, ID: l.NewID(), Kind: name, Agent: l.agent.ID, Link: nhi.LinkID{1}, Account: l.account,
		Seq: nhi.Seq{Instance: [8]byte{1}, N: 1}, ClientTime: l.Time, Nonce: l.NewID(), Body: canon.MustMarshal(body),
	}
	if b, ok := body.(*kind.RequestBody); ok {
		ev.Addenda = []nhi.Digest{b.Action.Arguments}
	}
	if l.token != (nhi.Digest{}) {
		ev.Gateway = &nhi.Gateway{Token: l.token, Intent: nhi.Digest{1}}
	}
	err := l.Append(l.tenant, l.agent, &nhi.Envelope{Payloads: [][]byte{must(ev.Encode())}}, nil, func(leaf *verify.Leaf) {
		if ev.Gateway != nil {
			leaf.Token, leaf.Assurance = l.token, verify.AssuranceGateway
		}
		if index, leaf.Epochs.Policy = leaf.Index, l.epoch; edit != nil {
			edit(leaf)
		}
	})
	return must(index, err)
}

func (l *testLog) publish(b *kind.PublishBody) {
	l.event(kind.Publish, b, nil)
	l.epoch, l.policy, l.engine = l.epoch+1, b, must(authz.Compile(policy.Bundle(b)))
}

// call logs an action with the decision of the policy in force. change can falsify its request.
func (l *testLog) call(operation, arguments string, change func(*authz.Request)) (index uint64) {
	addendum := nhi.Addendum{Data: []byte(arguments)}
	binary.BigEndian.PutUint64(addendum.Salt[:], uint64(l.Time))
	a := kind.Action{Operation: operation, Resource: "tools", Parameters: []byte("{}"), Agent: l.agent.ID, Arguments: nhi.AddendumDigest(addendum)}
	req := must(oversight.ArgumentsRequest(a.Agent, registry.Agent, &a, addendum.Data, &registry.Chain{Root: l.human, RootType: registry.Human}, nil))
	if oversight.AddParsed(&req, toolinput.Parse); change != nil {
		change(&req)
	}
	d := oversight.DecideAction(l.engine, l.policy.Chains, &req, nil, nil, authz.Epochs{Policy: l.epoch, Entities: 2, Revocation: 3})
	index = l.event(kind.Request, &kind.RequestBody{Action: a, Rendered: nhi.Digest{1}, Key: nhi.Digest{1}, Execution: nhi.Digest{1}}, func(leaf *verify.Leaf) {
		if leaf.Decision = d.Digest; d.Outcome == authz.Deny {
			leaf.Outcome.Code = verify.OutcomeDenied
		}
	})
	fmt.Fprintf(&l.arguments, `{"index":%d,"salt":"%x","arguments":%s}`+"\n", index, addendum.Salt, arguments)
	return index
}

func (l *testLog) bash(command string, change func(*authz.Request)) uint64 {
	return l.call("tool.Bash", fmt.Sprintf(`{"command":%q}`, command), change)
}

// export writes the completeness file.
func (l *testLog) export(tb testing.TB) (path string, trust *verify.Trust) {
	path = filepath.Join(tb.TempDir(), "log.creto-complete")
	must(0, l.Seal())
	must(0, os.WriteFile(path, must(l.Completeness(l.tenant, 0, l.Time, 0, len(l.Epochs))), 0o600))
	return path, must(verify.ParseTrust(l.Trust()))
}
