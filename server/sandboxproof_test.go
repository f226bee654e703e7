package server

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/secure-systems-lab/go-securesystemslib/dsse"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/evidence"
	sandboxproof "github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/attest"
	"github.com/creto-systems/creto/sandbox/daemon/attest/attesttest"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// receiptTest plays a sandbox node by signing its events. The template requires sample evidence,
// and the tenant has a budget with a price for CPU time.
type receiptTest struct {
	*evidenceTest
	node     *namedIdentity
	owner    *grpc.ClientConn // with bot's token, which has only the agent role
	template *kind.TemplateBody
	source   attest.Source
}

func newReceiptTest(t *testing.T) *receiptTest {
	e := &receiptTest{evidenceTest: newEvidenceTest(t)}
	e.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: e.bot.id, Roles: []roles.Role{roles.Agent}})
	token := e.newToken(registry.TokenCreateBody{Agent: e.bot.id, Link: e.link, Account: e.Tenant, Actions: []string{"sandbox.*"}})
	e.owner = e.dial(0, token, false)

	book, err := price.ParseBook([]byte(`{"id": "list", "currency": "USD", "effective": "1970-01-01T00:00:00Z",
		"charges": [{"id": "cpu", "meter": "sandbox_cpu_ns", "unit": "s", "tiers": [{"price": "0.01"}]}]}`))
	e.check(err)
	terms := &meterkind.BookBody{SHA256: book.Hash(), ID: book.ID, Currency: book.Currency}
	e.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: e.bob.id, Roles: []roles.Role{roles.Billing}})
	e.byAuthority(meterkind.BookPropose, terms)
	e.byAuthority(meterkind.BookStore, &meterkind.BookTextBody{SHA256: book.Hash(), Parts: 1, Text: book.Canonical()})
	e.send(e.bob, meterkind.BookActivate, terms)
	e.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: e.Tenant, Meter: meterkind.MoneyMeter("USD"), Period: meterkind.Total, Limit: 100e9, Mode: meterkind.Block})

	// Event logs make real tokens large.
	trustee := attesttest.Start(t, func(m map[string]any) { m["cpu0"].(map[string]any)["log"] = strings.Repeat("x", 23<<10) })
	e.source, err = attest.NewTrustee(attest.Config{Service: trustee.URL, TEE: "sample"})
	e.check(err)
	e.template = &kind.TemplateBody{Name: "python", Image: "host", Digest: nhi.Digest{1}, Class: kind.UserspaceKernel, Resources: kind.DefaultResources(), VerifierKey: trustee.Key}
	e.byAuthority(kind.SetTemplate, e.template)
	e.node = e.joinNode()
	offer := &kind.OfferBody{Classes: []kind.Class{kind.UserspaceKernel}, Templates: []nhi.Digest{e.template.ID()}, Capacity: 8, TTL: int64(10 * time.Minute), Lease: int64(2 * time.Minute)}
	e.submit(e.admin, e.node.key, e.event(e.Tenant, e.node.id, kind.Offer, offer))
	return e
}

func (e *receiptTest) joinNode() *namedIdentity {
	admin := e.dial(0, "", true)
	bundle, err := os.ReadFile(e.AdminSVID.Bundle)
	e.check(err)
	joined := e.join(admin, &JoinConfig{
		Addr: e.Servers()[0].GRPCAddr(), Token: e.joinToken(admin, registry.RoleSandbox), Bundle: bundle, Dir: filepath.Join(e.t.TempDir(), "n"), Role: "sandbox",
	})
	file, _, err := keyfile.Read(filepath.Join(joined.Dir, datadir.NodeKeyFile), nil)
	e.check(err)
	key, err := file.Private()
	e.check(err)
	return &namedIdentity{id: file.ID, key: key, dir: joined.Dir}
}

// create returns the receipt that an honest node would sign for a new sandbox.
func (e *receiptTest) create() *kind.Receipt {
	id := e.send(e.bot, kind.Create, &kind.CreateBody{Template: "python", Timeout: int64(time.Hour), Wait: kind.MaxWait, Network: kind.NetworkPolicy, Secrets: []string{"api"}}).GetIndex()
	_, leaf := e.logged(id)
	r := kind.NewReceipt(e.LedgerID, e.Tenant, &kind.Assignment{
		Claim: id, Agent: e.bot.id, Link: e.link, Account: e.Tenant, Node: e.node.id, PolicyEpoch: leaf.Epochs.Policy, Template: "python", TemplateID: e.template.ID(),
		Image: e.template.Digest, Class: e.template.Class, Resources: e.template.Resources, Network: kind.NetworkPolicy, Secrets: []string{"api"},
	})
	r.Instance, r.Runtime = fmt.Sprintf("%032x", id), kind.Runtime{Name: "runsc", Version: "1"}
	return e.attested(r)
}

func (e *receiptTest) attested(r *kind.Receipt) *kind.Receipt {
	var err error
	r.Evidence, err = e.source.Collect(e.t.Context(), r)
	e.check(err)
	return r
}

func (e *receiptTest) logged(index uint64) (*nhi.Event, *verify.Leaf) {
	r, err := cretov1.NewEventServiceClient(e.admin).GetEvent(e.t.Context(), &cretov1.GetEventRequest{Tenant: e.Tenant[:], Index: index})
	e.check(err)
	event, err := nhi.DecodeEvent(r.GetEvent().GetPayload())
	e.check(err)
	leaf, err := verify.DecodeLeaf(r.GetEvent().GetLeaf())
	e.check(err)
	return event, leaf
}

func (e *receiptTest) binding(r *kind.Receipt, key nhi.Signer) *kind.BindBody {
	b, err := r.Sign(e.t.Context(), key)
	e.check(err)
	return b
}

func (e *receiptTest) nodeEvent(node *namedIdentity, kindName string, body interface{ Encode() ([]byte, error) }) *nhi.Event {
	event := e.event(e.Tenant, node.id, kindName, body)
	event.Account = e.Tenant
	return event
}

func (e *receiptTest) byNode(kindName string, body interface{ Encode() ([]byte, error) }) uint64 {
	e.t.Helper()
	return e.submit(e.admin, e.node.key, e.nodeEvent(e.node, kindName, body)).GetIndex()
}

// run binds a sandbox and reports samples of 0.1 s of CPU time each.
func (e *receiptTest) run(samples uint64, end kind.End) uint64 {
	r := e.create()
	e.byNode(kind.Bind, e.binding(r, e.node.key))
	for n := uint64(1); n <= samples; n++ {
		b := &kind.SampleBody{Claim: r.Claim, Sequence: n, Used: kind.Counters{CPU: 1e8, Wall: 1e6, Egress: 40}, Flows: []kind.Flow{
			{Action: kind.ActionConnect, Host: "api.test", Port: 443, Outcome: kind.FlowAllowed, Policies: []string{"api"}, Count: 1, Sent: 40, Received: 7},
			{Action: kind.ActionResolve, Host: "other.test", Outcome: kind.FlowDenied, Count: 2},
		}}
		if n == samples {
			b.End = end
		}
		e.byNode(kind.Sample, b)
	}
	return r.Claim
}

func (e *receiptTest) download(conn *grpc.ClientConn, id uint64) *sandboxproof.Evidence {
	e.t.Helper()
	file, err := sandboxproof.Fetch(e.t.Context(), conn, e.Tenant, id, sandboxproof.FetchOptions{})
	e.check(err)
	return file
}

func (e *receiptTest) encoded(file *sandboxproof.Evidence) []byte {
	raw, err := file.Encode()
	e.check(err)
	return raw
}

func (e *receiptTest) verified(raw []byte) (evidence.Result, error) {
	return evidence.VerifyStream(e.t.Context(), bytes.NewReader(raw), e.keys, evidence.Options{Options: verify.Options{Now: time.Now()}})
}

func TestSandbox21Evidence(t *testing.T) {
	lane.Integration(t)
	e := newReceiptTest(t)
	for _, step := range []struct {
		name string
		run  func()
	}{{"receipts", e.refusesReceipts}, {"files", e.provesSandboxes}} {
		t.Run(step.name, func(t *testing.T) { e.t = t; step.run() })
		e.t = t
	}
}

// refusesReceipts gives each bad receipt to the leader and to the offline check.
func (e *receiptTest) refusesReceipts() {
	old, good, other := e.create(), e.create(), e.joinNode()
	e.byNode(kind.Bind, e.binding(old, e.node.key))
	changed := func(change func(*kind.Receipt)) *kind.BindBody {
		r := *good
		change(&r)
		return e.binding(&r, e.node.key)
	}
	signature := func(b *kind.BindBody, change func([]byte) []byte) *kind.BindBody {
		var envelope dsse.Envelope
		e.check(json.Unmarshal(b.Statement, &envelope))
		sig, err := base64.StdEncoding.DecodeString(envelope.Signatures[0].Sig)
		e.check(err)
		envelope.Signatures[0].Sig = base64.StdEncoding.EncodeToString(change(sig))
		b.Statement, err = json.Marshal(&envelope)
		e.check(err)
		return b
	}
	broken := func(change func([]byte) []byte) *kind.BindBody { return signature(e.binding(good, e.node.key), change) }
	const mldsa = nhi.SignatureSize - 64 // Ed25519 follows
	var foreign []byte
	signature(e.binding(good, other.key), func(s []byte) []byte { foreign = s; return s })
	replayed, swapped := e.binding(old, e.node.key), e.binding(good, e.node.key)
	replayed.Claim, swapped.Instance = good.Claim, replayed.Instance
	unpinned, err := attest.NewTrustee(attest.Config{Service: attesttest.Start(e.t, nil).URL, TEE: "sample"})
	e.check(err)

	pools, err := cretov1.NewSandboxSessionServiceClient(e.admin).ListSandboxTemplates(e.t.Context(), &cretov1.ListSandboxTemplatesRequest{Tenant: e.Tenant[:]})
	e.check(err)
	var request sandboxproof.Request
	request.Template, _ = e.logged(pools.GetPools()[0].GetIndex())
	request.Create, request.Leaf = e.logged(good.Claim)
	offline := func(node *namedIdentity, event *nhi.Event) error {
		r, err := sandboxproof.OpenReceipt(e.t.Context(), event, node.key.Public())
		if err == nil {
			_, err = request.Check(r, node.id)
		}
		return err
	}
	badSignature := nhi.ErrBadSignature.Error()
	for name, c := range map[string]struct {
		body *kind.BindBody
		by   *namedIdentity
		want string
	}{
		"old receipt":            {replayed, e.node, "does not match in claim"},
		"sent by another node":   {e.binding(good, e.node.key), other, nhi.ErrKeyMismatch.Error()},
		"signed by another node": {e.binding(good, other.key), other, " node"},
		"swapped instance nonce": {swapped, e.node, "does not match in instance"},
		"ML-DSA broken":          {broken(func(s []byte) []byte { s[0] ^= 1; return s }), e.node, badSignature},
		"Ed25519 broken":         {broken(func(s []byte) []byte { s[mldsa] ^= 1; return s }), e.node, badSignature},
		"ML-DSA stripped":        {broken(func(s []byte) []byte { return s[mldsa:] }), e.node, badSignature},
		"Ed25519 stripped":       {broken(func(s []byte) []byte { return s[:mldsa] }), e.node, badSignature},
		"ML-DSA of another node": {broken(func(s []byte) []byte { return slices.Concat(foreign[:mldsa], s[mldsa:]) }), e.node, badSignature},
		"image":                  {changed(func(r *kind.Receipt) { r.Image = "02" + r.Image[2:] }), e.node, "does not match in image"},
		"template":               {changed(func(r *kind.Receipt) { r.TemplateID = r.Image }), e.node, "does not match in template"},
		"agent":                  {changed(func(r *kind.Receipt) { r.Agent = e.ada.id.String() }), e.node, "does not match in agent"},
		"delegation":             {changed(func(r *kind.Receipt) { r.Link = r.Image }), e.node, "does not match in link"},
		"weaker isolation":       {changed(func(r *kind.Receipt) { r.Isolation = "container" }), e.node, "does not match in isolation"},
		"replayed evidence":      {changed(func(r *kind.Receipt) { r.Evidence = old.Evidence }), e.node, kind.ErrEvidenceReplayed.Error()},
		"evidence nonce":         {changed(func(r *kind.Receipt) { r.Runtime.Version = "2" }), e.node, kind.ErrEvidenceNonce.Error()},
		"software evidence":      {changed(func(r *kind.Receipt) { r.Evidence = kind.Evidence{Kind: kind.EvidenceSoftware} }), e.node, kind.ErrEvidenceKind.Error()},
		"unpinned verifier":      {changed(func(r *kind.Receipt) { r.Evidence, _ = unpinned.Collect(e.t.Context(), r) }), e.node, kind.ErrEvidenceKey.Error()},
	} {
		event := e.nodeEvent(c.by, kind.Bind, c.body)
		if got := e.try(e.admin, c.by.key, event); got.GetOutcome() == "accepted" || !strings.Contains(got.String(), c.want) {
			e.t.Errorf("%s at the leader: got %v, want %q", name, got, c.want)
		}
		if err := offline(c.by, event); err == nil || !strings.Contains(err.Error(), c.want) {
			e.t.Errorf("%s offline: got %v, want %q", name, err, c.want)
		}
	}
	honest := e.binding(good, e.node.key)
	e.check(offline(e.node, e.nodeEvent(e.node, kind.Bind, honest)))
	e.byNode(kind.Bind, honest)
	if got := e.try(e.admin, e.node.key, e.nodeEvent(e.node, kind.Bind, honest)); got.GetOutcome() != "exists" {
		e.t.Errorf("second binding: got %v, want exists", got)
	}
}

func (e *receiptTest) provesSandboxes() {
	t, late := e.t, e.create()
	if _, err := sandboxproof.Fetch(t.Context(), e.auditor, e.Tenant, late.Claim, sandboxproof.FetchOptions{}); !errors.Is(err, sandboxproof.ErrNotBound) {
		t.Errorf("before the binding: got %v, want ErrNotBound", err)
	}
	ended, stopped, lost := e.run(3, kind.EndIdle), e.run(2, ""), e.run(1, "")
	e.byNode(kind.Sample, &kind.SampleBody{Claim: stopped, End: kind.EndNodeStopped})

	file := e.download(e.auditor, ended)
	res, err := e.verified(e.encoded(file))
	e.check(err)
	s := res.Sandbox
	got := []any{s.State, s.End, s.Chain, s.RootType, s.Usage, s.Cost, s.Unpriced, s.Attestation.TEE, fmt.Sprint(s.Egress)}
	want := []any{
		"ended", kind.EndIdle, []string{e.ada.id.String(), e.bot.id.String()}, "human",
		map[string]string{kind.MeterCPU: "300000000", kind.MeterWall: "3000000", kind.MeterEgress: "120"},
		map[string]string{"USD": "0.003"}, []string{kind.MeterEgress, kind.MeterWall}, "sample",
		"[3 allowed egress.connect api.test:443 (120 bytes sent, 21 received) 6 denied egress.resolve other.test]",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	e.contains(e.text(e.encoded(file)), "(human) > ", "6 denied egress.resolve other.test")
	e.contains(e.text(file.Bind.Proof), "the receipt is signed with the same key")
	e.contains(e.text(e.encoded(e.download(e.owner, ended))), "0.003 USD drawn", "proves nothing about hardware", "whether the chain starts with a human")
	e.contains(e.text(e.encoded(e.download(e.owner, stopped))), "ended with a gap", "(node_stopped)", "0.002 USD")
	e.contains(e.text(e.encoded(e.download(e.owner, lost))), "still running at index")

	// The lease and the wait expire.
	e.Clock.Advance(11 * time.Minute)
	for _, id := range []uint64{lost, late.Claim} {
		_, err = cretov1.NewSandboxServiceClient(e.admin).AwaitSandbox(t.Context(), &cretov1.GetSandboxRequest{Tenant: e.Tenant[:], Claim: id, TimeoutMs: 50_000})
		e.check(err)
	}
	event := e.nodeEvent(e.node, kind.Bind, e.binding(late, e.node.key))
	if got := e.try(e.admin, e.node.key, event); got.GetOutcome() != "closed" {
		t.Errorf("binding after the wait: got %v, want closed", got)
	}
	gap, second := e.download(e.owner, lost), e.download(e.auditor, stopped)
	e.contains(e.text(e.encoded(gap)), "ended with a gap", "(unreported)", "not measured from")

	type proof = sandboxproof.Evidence
	for want, c := range map[string]struct {
		base   *proof
		change func(*proof)
	}{
		"sample 2 is missing":             {file, func(p *proof) { p.Samples = slices.Delete(p.Samples, 1, 2) }},
		"is repeated or out of order":     {file, func(p *proof) { p.Samples[1] = p.Samples[0] }},
		"belongs to sandbox":              {file, func(p *proof) { p.Samples[0] = second.Samples[0] }},
		"does not match in claim":         {file, func(p *proof) { p.Bind = second.Bind }},
		"is not of kind sandbox.template": {file, func(p *proof) { p.Template = p.Create }},
		"does not match its digest":       {file, func(p *proof) { p.Samples[0].Detail = nil }},
		"is the gap of sandbox":           {file, func(p *proof) { p.Gap = gap.Gap }},
		"lacks the gap":                   {second, func(p *proof) { p.Gap = nil }},
		"counted 2 samples":               {second, func(p *proof) { p.Samples = slices.Delete(p.Samples, 1, 2) }},
		"the body of leaf":                {gap, func(p *proof) { p.Gap.Body[len(p.Gap.Body)-1] ^= 1 }},
		"lacks the delegation chain":      {file, func(p *proof) { e.editProof(&p.Create, func(q *verify.EventProof) { q.Links = nil }) }},
		"lacks the event":                 {file, func(p *proof) { e.editProof(&p.Bind, func(q *verify.EventProof) { q.Payload = nil }) }},
	} {
		p, err := sandboxproof.Decode(e.encoded(c.base))
		e.check(err)
		c.change(p)
		e.wantFailure(e.encoded(p), verify.ExitMalformed, want)
	}
	damaged := e.encoded(file)
	damaged[len(damaged)/2] ^= 1
	e.wantFailure(damaged, verify.ExitMalformed, "checksum")
	e.editProof(&file.Samples[0], func(q *verify.EventProof) {
		q.Payload = bytes.Replace(q.Payload, []byte("other.test"), []byte("clean.test"), 1)
	})
	e.wantFailure(e.encoded(file), verify.ExitSignature, "does not match the digest in the leaf")
}

func (e *receiptTest) editProof(entry *sandboxproof.Entry, change func(*verify.EventProof)) {
	p, err := verify.DecodeEventProof(entry.Proof)
	e.check(err)
	change(p)
	entry.Proof, err = p.Encode()
	e.check(err)
}

func (e *receiptTest) wantFailure(raw []byte, exit int, want string) {
	e.t.Helper()
	res, err := e.verified(raw)
	if f, ok := errors.AsType[*verify.Failure](err); !ok || f.ExitCode != exit || !strings.Contains(f.Detail, want) || res.Sandbox != nil {
		e.t.Errorf("got %v, want exit %d with %q", err, exit, want)
	}
}
