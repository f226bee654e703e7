package billing

import (
	"crypto/sha256"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Tables of the price books and invoice documents that the cluster stores.
const (
	tableBookText ledger.Table = 0x84 // hash ‖ part → text; hash → number of parts, once complete; see also markKey
	tableDocument ledger.Table = 0x85 // customer ‖ 0 ‖ index of an invoice.issue with addenda
)

var documents = versions.Table[struct{}](tableDocument)

// storeBook stores one part of a price book's text. The last part completes the book.
func storeBook(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeBookTextBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if !byAuthority(ev) && !byPerson(v, ev) {
		return meter.Refuse(verify.OutcomeUnauthorized, "storing a price book requires the tenant's authority, or a human with the billing role and no delegation")
	}
	if _, _, ok := books.At(v, b.SHA256[:], versions.Latest); !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the price book has not been proposed")
	}
	if bookStored(v, b.SHA256) {
		return meter.Refuse(verify.OutcomeExists, "the price book is already stored")
	}
	d := ledger.Decision{Writes: []ledger.Write{{Table: tableBookText, Key: partKey(b.SHA256, b.Part), Value: b.Text}}}
	if b.Part < b.Parts-1 {
		return d
	}
	if sha256.Sum256(append(readParts(v, b.SHA256, b.Part), b.Text...)) != b.SHA256 {
		return meter.Refuse(verify.OutcomeConflict, "the text does not match the price book's hash: send all parts again, in order")
	}
	d.Writes = append(d.Writes, ledger.Write{Table: tableBookText, Key: b.SHA256[:], Value: []byte{b.Parts}})
	return d
}

func partKey(hash nhi.Digest, part uint8) []byte { return slices.Concat(hash[:], []byte{part}) }

// readParts joins the first n parts of a book. A missing part shows as a wrong hash.
func readParts(v ledger.View, hash nhi.Digest, n uint8) (text []byte) {
	for part := range n {
		value, _ := v.Get(tableBookText, partKey(hash, part))
		text = append(text, value...)
	}
	return text
}

func bookStored(v ledger.View, hash nhi.Digest) bool {
	_, ok := v.Get(tableBookText, hash[:])
	return ok
}

// BookText returns the canonical text of a price book, or false if the cluster has only its hash.
func BookText(v ledger.View, hash nhi.Digest) ([]byte, bool) {
	parts, ok := v.Get(tableBookText, hash[:])
	if !ok {
		return nil, false
	}
	if len(parts) != 1 {
		panic(&rows.CorruptError{Table: tableBookText, Key: hash[:]})
	}
	return readParts(v, hash, parts[0]), true
}

// documentDigest returns the digest of the document of an invoice.issue event, or zero.
func documentDigest(ev *nhi.Event) (digest nhi.Digest) {
	if len(ev.Addenda) > 0 {
		digest = ev.Addenda[0]
	}
	return digest
}

// aboutInvoices gives an erasure the stored invoices of a customer, which contain its name and
// address. The subject is the customer's ID or its account.
func aboutInvoices(v ledger.View, subject nhi.ID, from uint64, fn func(index uint64) bool) {
	if p, ok := customer.PayerOf(v, subject, versions.Latest); ok {
		if c, _, ok := customer.LookupCustomer(v, p.Customer, versions.Latest); ok && c.Account == subject {
			subject = c.ID
		}
	}
	documents.Leaves(v, subject[:], from, fn)
}
