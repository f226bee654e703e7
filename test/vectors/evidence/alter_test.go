package evidence

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

func withChecksum(content []byte) []byte {
	sum := sha256.Sum256(content)
	return slices.Concat(content, sum[:])
}

func (m *manifest) alterContainers() {
	for _, c := range [][2]string{{"cluster/settled.creto-call", "reservation"}, {"cluster/denied.creto-approval", "proofs"}} {
		name, file := c[0], read(c[0])
		content, flipped := file[:len(file)-sha256.Size], bytes.Clone(file)
		flipped[len(file)/2] ^= 1
		m.expect(name, "changed byte, old checksum", "file", flipped)
		m.expect(name, "truncated", "file", file[:len(file)-1])
		m.expect(name, "data after the map", "file", withChecksum(slices.Concat(content, []byte{0})))
		m.expect(name, "newer version", "file", withChecksum(bytes.Replace(content, []byte("/v1\n"), []byte("/v2\n"), 1)))
		extended := slices.Concat(content, []byte{20, 1})
		extended[bytes.IndexByte(extended, '\n')+1]++
		m.expect(name, "unknown field", "file", withChecksum(extended))
		if got := m.add(name, "trust file of another ledger", "restored/trust.txt", file); got != c[1] {
			m.t.Errorf("%s with another trust file: got a failure at step %q, want %q", name, got, c[1])
		}
	}
}

// editProof changes an event proof and repairs its checksum.
func editProof(file *[]byte, edit func(*verify.EventProof)) {
	p := must(verify.DecodeEventProof(bytes.Clone(*file)))
	edit(p)
	*file = must(p.Encode())
}

func replace(b *[]byte, old, with string) { *b = bytes.Replace(*b, []byte(old), []byte(with), 1) }

func (m *manifest) alterCalls() {
	type call = modelcall.Evidence
	type proof = verify.EventProof
	load := func(name string) *call { return must(modelcall.Decode(read("cluster/" + name + ".creto-call"))) }
	reservation := func(edit func(*proof)) func(*call) { return func(e *call) { editProof(&e.Reservation, edit) } }
	settlement := func(edit func(*proof)) func(*call) { return func(e *call) { editProof(&e.Settlement, edit) } }
	cheaper := must(price.ParseBook([]byte(`{"id": "models", "currency": "USD", "effective": "1970-01-01T00:00:00Z",
		"charges": [{"id": "in", "meter": "llm_tokens_input", "tiers": [{"price": "0.000001"}]}]}`)))
	for _, c := range []struct {
		name, what, step string
		edit             func(*call)
	}{
		{"settled", "without the settlement", "", func(e *call) { e.Settlement = nil }},
		{"settled", "changed name, which is not proved", "", func(e *call) { e.Names[0].Name = "eve\nPASS" }},
		{"settled", "too many names", "file", func(e *call) { e.Names = make([]modelcall.Name, 17) }},
		{"settled", "changed model", "reservation", reservation(func(p *proof) { replace(&p.Payload, "gpt-5", "gpt-4") })},
		{"settled", "changed signature", "reservation", reservation(func(p *proof) { p.Evidence.Signature[0] ^= 1 })},
		{"settled", "changed path", "reservation", reservation(func(p *proof) { p.Path[0][0] ^= 1 })},
		{"settled", "without the links", "reservation", reservation(func(p *proof) { p.Links = nil })},
		{"settled", "without the registration", "reservation", reservation(func(p *proof) { p.Register = nil })},
		{"settled", "without the event", "reservation", reservation(func(p *proof) { p.Payload = nil })},
		{"settled", "damaged proof", "reservation", func(e *call) { e.Reservation[len(e.Reservation)-1] ^= 1 }},
		{"settled", "another book", "book", func(e *call) { e.Book = pricebook.PackBook(cheaper) }},
		{"settled", "truncated book", "book", func(e *call) { e.Book = e.Book[:20] }},
		{"settled", "changed cost", "settlement", settlement(func(p *proof) { replace(&p.Payload, "\x00\x3a\x3c\xdb", "\x00\x0a\x3c\xdb") })},
		{"settled", "unsigned settlement", "settlement", settlement(func(p *proof) { p.Evidence, p.Key, p.Register = nil, nil, nil })},
		{"settled", "another call's settlement", "settlement", func(e *call) { e.Settlement = load("spare").Settlement }},
		{"settled", "added resolution", "settlement", func(e *call) { e.Resolution = load("resolved").Resolution }},
		{"resolved", "changed resolution", "settlement", func(e *call) { replace(&e.Resolution, "gpt-5", "gpt-4") }},
		{"resolved", "without the resolution", "settlement", func(e *call) { e.Resolution = nil }},
		{"resolved", "unproved resolution", "settlement", func(e *call) { e.Settlement = nil }},
		{"resolved", "without the smaller hold", "cost", func(e *call) { e.Holds = nil }},
		{"resolved", "repeated hold", "settlement", func(e *call) { e.Holds = append(e.Holds, e.Holds[0]) }},
	} {
		e := load(c.name)
		c.edit(e)
		m.expect("cluster/"+c.name+".creto-call", c.what, c.step, must(e.Encode()))
	}
}

func leafOf(entry approval.Entry) *verify.Leaf {
	return must(verify.DecodeLeaf(must(verify.DecodeEventProof(entry.Proof)).Leaf))
}

// last returns a file's last entry of a kind.
func last(e *approval.Evidence, kind string) *approval.Entry {
	for i, entry := range slices.Backward(e.Entries) {
		if leafOf(entry).Kind == kind {
			return &e.Entries[i]
		}
	}
	panic("no " + kind)
}

func (m *manifest) alterApprovals() {
	type request = approval.Evidence
	load := func(name string) *request { return must(approval.Decode(read("cluster/" + name + ".creto-approval"))) }
	foreign := func(name, kind string) func(*request) {
		return func(e *request) {
			e.Entries = append(e.Entries, *last(load(name), kind))
			slices.SortFunc(e.Entries, func(a, b approval.Entry) int { return int(leafOf(a).Index) - int(leafOf(b).Index) })
		}
	}
	for _, c := range []struct {
		name, what, step string
		edit             func(*request)
	}{
		{"allowed", "changed command", "texts", func(e *request) { replace(&last(e, "approval.request").Addenda[0].Data, "push", "pull") }},
		{"allowed", "without the arguments", "arguments", func(e *request) { last(e, "approval.request").Addenda = nil }},
		{"allowed", "changed rule", "request", func(e *request) { e.Policies = []string{"another"} }},
		{"allowed", "without the model call", "", func(e *request) { e.Proposal = nil }},
		{"allowed", "another model call", "proposal", func(e *request) {
			e.Proposal = must(modelcall.Decode(read("cluster/settled.creto-call"))).Settlement
		}},
		{"denied", "another request's index", "request", func(e *request) { e.Request++ }},
		{"denied", "added approver", "request", func(e *request) { e.Chains[0].Steps[0] = append(e.Chains[0].Steps[0], nhi.ID{255}) }},
		{"denied", "added owner", "request", func(e *request) { e.Owner = nhi.ID{1} }},
		{"denied", "changed name", "texts", func(e *request) { replace(&last(e, "identity.register").Addenda[0].Data, "bot", "bob") }},
		{"denied", "withheld name", "", func(e *request) { last(e, "identity.register").Addenda = nil }},
		{"denied", "without the vote's reason", "texts", func(e *request) { last(e, "approval.decide").Addenda = nil }},
		{"denied", "changed vote", "proofs", func(e *request) {
			editProof(&last(e, "approval.decide").Proof, func(p *verify.EventProof) { p.Payload[len(p.Payload)-1] ^= 1 })
		}},
		{"denied", "unsigned vote", "proofs", func(e *request) {
			editProof(&last(e, "approval.decide").Proof, func(p *verify.EventProof) { p.Evidence, p.Key, p.Register = nil, nil, nil })
		}},
		{"denied", "changed detail", "proofs", func(e *request) { last(e, "approval.request").Detail[5] ^= 1 }},
		{"denied", "changed system leaf", "proofs", func(e *request) { last(e, "system.approval.denied").Body[8] ^= 1 }},
		{"denied", "another request's vote", "content", foreign("edited", "approval.decide")},
		{"owner", "another owner", "request", func(e *request) { e.Owner[0] ^= 1 }},
		{"owner", "without the owner field", "", func(e *request) { e.Owner = nhi.ID{} }},
	} {
		e := load(c.name)
		c.edit(e)
		m.expect("cluster/"+c.name+".creto-approval", c.what, c.step, must(e.Encode()))
	}

	for _, c := range []struct {
		name, what, step string
		edit             func(*request)
	}{
		{"teams/team", "only listed people can vote", "eligibility", func(e *request) { e.AnyMember = false }},
		{"teams/large-group", "only listed people can vote", "eligibility", func(e *request) { e.AnyMember = false }},
		{"teams/team", "claims provider data", "identities", func(e *request) { e.ProviderData = true }},
		{"teams/large-group", "hides provider data", "identities", func(e *request) { e.ProviderData = false }},
		{"causes/suggestion", "hides its level", "causes", func(e *request) { e.Level7 = false }},
		{"causes/starter", "changed CI user", "texts", func(e *request) { replace(&last(e, "workload.job").Addenda[0].Data, "sue", "tom") }},
		{"causes/starter", "changed cause", "proofs", func(e *request) { last(e, "system.approval.causes").Body[20] ^= 1 }},
		{"cluster/budget", "any member can vote", "request", func(e *request) { e.AnyMember = true }},
		{"cluster/owner", "any member can vote", "request", func(e *request) { e.AnyMember = true }},
	} {
		e := must(approval.Decode(read(c.name + ".creto-approval")))
		c.edit(e)
		m.expect(c.name+".creto-approval", c.what, c.step, must(e.Encode()))
	}

	// A file can end early, so some of these pass with an earlier outcome.
	for n, name := range validFiles("*/*.creto-approval") {
		// Every file has these kinds, so the first one covers them.
		seen := map[string]bool{"identity.register": n > 0, "policy.publish": n > 0, "approval.request": n > 0}
		e := must(approval.Decode(read(name)))
		entries := e.Entries
		for i, entry := range slices.Backward(entries) {
			if kind := leafOf(entry).Kind; !seen[kind] {
				seen[kind], e.Entries = true, slices.Delete(slices.Clone(entries), i, i+1)
				m.add(name, fmt.Sprint("without the last ", kind), trustOf(name), must(e.Encode()))
			}
		}
	}
}
