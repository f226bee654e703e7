package invoiceapi

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// chunkSize is how much of each evidence file is buffered, in bytes.
const chunkSize = 32 << 10

// prover writes the evidence files of one call.
type prover struct {
	*session
	send      func(*cretov1.EvidenceChunk) error
	anchor    ledger.Anchor
	published uint64 // leaves under the anchor
	gap       func(dst []byte, from, to uint64) ([]byte, error)
	scratch   []byte
	withCosts bool
	costBooks map[string]bool // the IDs of those that are known to have costs

	packed map[*price.Book][]byte
	funds  map[nhi.ID][]*billing.Fund // by customer
}

// evidenceFile is one file that is being written.
type evidenceFile struct {
	position   int
	reader     *reader
	buffer     []byte
	next, size uint64 // the first leaf that is not covered yet, and the size of the head
}

// proveAll sends the evidence of each invoice. book is nil unless the request has one.
func (s *session) proveAll(ctx context.Context, anchor ledger.Anchor, invoices []*invoice.Invoice, book *price.Book, withCosts bool, send func(*cretov1.EvidenceChunk) error) (err error) {
	p := &prover{session: s, send: send, withCosts: withCosts, anchor: anchor, packed: make(map[*price.Book][]byte), funds: make(map[nhi.ID][]*billing.Fund)}
	if p.published, err = s.sealedSize(p.anchor.Size); err != nil {
		return err
	}
	if p.gap, err = s.snap.RangeHashes(s.tenant.Slot); err != nil {
		return err
	}
	versions.Table[billing.Fund](billing.TableFund).Each(s.view, func(_ []byte, _ uint64, f *billing.Fund) {
		p.funds[f.Body.Customer] = append(p.funds[f.Body.Customer], f)
	})
	p.costBooks = make(map[string]bool)
	for _, t := range billing.BooksInForce(s.view, 0, billing.Forever) {
		p.costBooks[t.ID] = !t.Sales && !t.NoKind
	}
	var files []*evidenceFile
	var readers []*reader
	for i, inv := range invoices {
		f, err := p.begin(ctx, i, inv, book)
		if e, ok := errors.AsType[*invoicing.Error](err); ok {
			err = send(&cretov1.EvidenceChunk{Document: uint32(i), Problem: e.Problem()})
		} else if err == nil {
			files, readers = append(files, f), append(readers, f.reader)
		}
		if err != nil {
			return err
		}
	}
	if err := s.walk(ctx, readers); err != nil {
		return err
	}
	for _, f := range files {
		if err := cmp.Or(f.reader.err, p.add(f, f.size, nil, nil, nil)); err != nil {
			return err
		}
		if err := p.flush(f, true); err != nil {
			return err
		}
	}
	return nil
}

// begin selects the leaves of a file and writes its header.
func (p *prover) begin(ctx context.Context, position int, inv *invoice.Invoice, book *price.Book) (*evidenceFile, error) {
	if number := inv.Details.Number; p.recorded(&cretov1.Invoice{Number: number}) != nil {
		return nil, problem(invoicing.Notice, "invoice %s has no new evidence, because a restore has recorded it again; "+
			"its earlier evidence verifies with the trust file from before the restore", number)
	}
	src := &invoicing.Source{Book: book}
	log, err := p.logOf(ctx, inv, src)
	if err != nil {
		return nil, err
	}
	who, err := nhi.ParseID(inv.Terms.Customer)
	if _, _, known := customer.LookupCustomer(p.view, who, versions.Latest); err != nil || !known {
		return nil, problem(invoicing.UnknownName, "customer %q does not exist", inv.Terms.Customer)
	}
	header := &invoicing.EvidenceHeader{Zone: p.tenant.Zone, Issued: inv.Details.Number != ""}
	if !inv.Terms.HasCharges() {
		header.Book = p.pack(src.Book)
	}
	end := p.published
	if header.Issued {
		record, err := p.record(ctx, inv.Details.Number)
		if err != nil {
			return nil, err
		}
		if end = record.GetIssuedIndex(); nhi.ID(record.GetCustomer()) != who || log.span.end > end {
			return nil, problem(invoicing.RecordMismatch, "the ledger has a different invoice %s", inv.Details.Number)
		}
	}
	f := &evidenceFile{position: position, reader: log.reader}
	shown := &disclosure{costs: redactor{sold: make(map[string]bool)}}
	shown.costs.sells = slices.ContainsFunc(inv.AllBooks(), func(b invoice.BookRef) bool { return !p.costBooks[b.ID] })
	if err := shown.add(inv, src.Book); err != nil {
		return nil, err
	}
	if err := p.addRestated(ctx, f.reader, shown, header, inv, end); err != nil {
		return nil, err
	}
	records, zones, err := p.records(ctx, who, invoice.Meters(invoice.AllCharges(src.Book, inv.Terms)), end)
	if err != nil {
		return nil, err
	}
	f.reader.extra = slices.Sorted(slices.Values(append(f.reader.extra, records...)))
	f.reader.visit = func(leaf *verify.Leaf, raw, payload []byte) error {
		if inv.Terms.HasCharges() && !shown.admit(leaf, payload) {
			return nil
		}
		if !inv.Terms.HasCharges() || p.withCosts {
			return p.add(f, leaf.Index, raw, payload, nil)
		}
		redacted, event, err := shown.costs.redact(leaf, payload)
		if err != nil {
			return err
		} else if redacted == nil {
			return p.add(f, leaf.Index, raw, payload, nil)
		}
		hash := verify.LeafHash(raw)
		return p.add(f, leaf.Index, redacted, event, hash[:])
	}
	header.Rules = p.zoneRules(zones)

	proven, last := end, end
	if !header.Issued { // the last leaf can have a cost, and a record has none
		if proven, last = p.lastLeaf(f.reader), p.lastLeaf(f.reader); len(records) > 0 {
			proven = slices.Max(records)
		}
	}
	proof, err := p.snap.EventProofUpTo(p.tenant, proven, last, p.anchor)
	if err != nil {
		return nil, err
	}
	if !header.Issued {
		proof.Payload = nil // the caller may not be allowed to read it
	}
	head, err := verify.DecodeHeadLeaf(proof.Head)
	if err != nil {
		return nil, err
	}
	f.size = head.Size
	if header.Proof, err = proof.Encode(); err != nil {
		return nil, err
	}
	if f.buffer, err = invoicing.AppendEvidenceHeader(nil, header); err != nil {
		return nil, err
	}
	return f, p.flush(f, false)
}

func (p *prover) pack(book *price.Book) []byte {
	if p.packed[book] == nil {
		p.packed[book] = p.parsed.pack(book)
	}
	return p.packed[book]
}

// addRestated selects the leaves of the months that an invoice restates, unless some are gone, and the
// reversals before end that its terms name.
func (p *prover) addRestated(ctx context.Context, r *reader, shown *disclosure, header *invoicing.EvidenceHeader, inv *invoice.Invoice, end uint64) error {
	var more reader
	var reversed []uint64
	complete := len(inv.Terms.Restated) > 0
	for _, x := range inv.Terms.Restated {
		if x.Terms == nil || x.Left {
			continue
		}
		earlier, src := x.Inputs(inv.Tenant), new(invoicing.Source)
		earlier.Details.Number = inv.Details.Number
		log, err := p.logOf(ctx, earlier, src)
		if _, gone := errors.AsType[*invoicing.Error](err); gone || err == nil && log.span.end > end {
			complete = false
			break
		} else if err != nil {
			return err
		}
		more.ranges, more.extra = append(more.ranges, log.reader.ranges...), append(more.extra, log.reader.extra...)
		reversed = append(reversed, x.Terms.Reversed...)
		if err := shown.add(earlier, src.Book); err != nil {
			return err
		}
	}
	if !complete {
		more, reversed = reader{}, nil
	}
	header.Restated = complete
	r.ranges, r.extra = append(r.ranges, more.ranges...), append(r.extra, more.extra...)
	if reversed = append(reversed, inv.Terms.Reversed...); len(reversed) == 0 {
		return nil
	}
	slices.Sort(reversed)
	all, err := p.takenBack(ctx)
	for _, x := range all {
		if _, named := slices.BinarySearch(reversed, x.target); named && x.index < end {
			r.extra = append(r.extra, x.index)
		}
	}
	return err
}

// records returns the leaves before end that determine a customer's terms, and the time zones that
// they use. None of them is about another customer.
func (p *prover) records(ctx context.Context, who nhi.ID, meters []string, end uint64) (leaves []uint64, zones []string, err error) {
	add := func(index uint64) bool {
		if index < end {
			leaves = append(leaves, index)
		}
		return index < end
	}
	type anyRow = struct{} // only the keys are read
	for _, name := range meters {
		versions.Table[anyRow](catalog.TableMeter).Leaves(p.view, []byte(name), 0, add)
	}
	zones = append(zones, p.tenant.Zone)
	versions.Table[anyRow](customer.TableCustomer).Leaves(p.view, who[:], 0, func(index uint64) bool {
		c, _, _ := customer.LookupCustomer(p.view, who, index)
		zones = append(zones, c.Zone)
		return add(index)
	})
	customer.Terms.Leaves(p.view, who[:], 0, add)
	subscriptions, err := p.client.subscriptionsOf(ctx, who)
	for _, sub := range subscriptions {
		versions.Table[customer.Subscription](customer.TableSubscription).Back(p.view, sub.GetId(), end-1, func(s *customer.Subscription, index uint64) bool {
			return add(s.PlanLeaf) && add(index)
		})
	}
	for _, f := range p.funds[who] {
		versions.Table[anyRow](billing.TableFund).Leaves(p.view, f.Body.ID[:], 0, add)
		zones = append(zones, f.Body.Zone)
	}
	return leaves, zones, err
}

// zoneRules returns the TZif data that the system log has for some zones.
func (p *prover) zoneRules(zones []string) map[string][]byte {
	rules := make(map[string][]byte)
	for _, zone := range zones {
		if hash, ok := p.view.System().Get(meter.TableZone, []byte(zone)); ok {
			data, _ := p.view.System().Get(meter.TableRules, hash)
			rules[zone] = slices.Clone(data)
		}
	}
	return rules
}

func (s *session) lastLeaf(r *reader) (last uint64) {
	for _, k := range r.ranges {
		for start := k.first - k.first%blockSize; start < k.end; start += blockSize {
			if leaves := s.blocks[start].between(k.key, k.first, k.end); len(leaves) > 0 {
				last = max(last, leaves[len(leaves)-1].index)
			}
		}
	}
	return slices.Max(append(slices.Clip(r.extra), last))
}

// add writes an entry after the hashes of the leaves that the file skips before it. original is the hash
// of the leaf in the log, if the entry is a redacted copy.
func (p *prover) add(f *evidenceFile, index uint64, leaf, payload, original []byte) (err error) {
	if p.scratch, err = p.gap(p.scratch[:0], f.next, index); err != nil {
		return err
	}
	p.scratch = append(p.scratch, original...)
	// A buffer of fixed size is never copied, and the memory of a call is easy to bound.
	if len(f.buffer) > 0 && len(f.buffer)+len(leaf)+len(payload)+len(p.scratch)+3*binary.MaxVarintLen32 > chunkSize {
		if err := p.flush(f, false); err != nil {
			return err
		}
	}
	if f.buffer == nil {
		f.buffer = make([]byte, 0, chunkSize)
	}
	f.next, f.buffer = index+1, invoicing.AppendEvidenceEntry(f.buffer, leaf, payload, p.scratch)
	return nil
}

func (p *prover) flush(f *evidenceFile, last bool) error {
	data := f.buffer
	f.buffer = nil // gRPC may keep the message
	return p.send(&cretov1.EvidenceChunk{Document: uint32(f.position), Data: data, Last: last})
}
