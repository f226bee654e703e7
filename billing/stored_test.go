package billing

import (
	"bytes"
	"crypto/sha256"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestStoreBook(t *testing.T) {
	w := newWorldAt(t, level.StoredBooks)
	text := bytes.Repeat([]byte("0123456789"), kind.BookPartSize/10+5)
	hash := sha256.Sum256(text)
	first := kind.BookTextBody{SHA256: hash, Parts: 2, Text: text[:kind.BookPartSize]}
	last := kind.BookTextBody{SHA256: hash, Part: 1, Parts: 2, Text: text[kind.BookPartSize:]}
	store := func(want verify.OutcomeCode, b kind.BookTextBody) {
		t.Helper()
		w.Want(want, w.Submit(w.Event(w.Authority, kind.BookStore, b))...)
	}
	wantText := func(want []byte) {
		t.Helper()
		w.WithView(w.Tenant, func(v ledger.View) {
			if got, ok := BookText(v, hash); ok != (want != nil) || !bytes.Equal(got, want) {
				t.Errorf("got %d bytes (stored: %t), want %d", len(got), ok, len(want))
			}
		})
	}
	store(verify.OutcomeNotFound, first)
	w.ok(w.Authority, kind.BookPropose, kind.BookBody{SHA256: hash, ID: "large", Currency: "EUR"})
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Event(w.Register("visitor", registry.Human), kind.BookStore, first))...)
	store(verify.OutcomeConflict, last) // the first part is missing

	wrong := first
	wrong.Text = make([]byte, kind.BookPartSize)
	store(verify.OutcomeAccepted, wrong)
	store(verify.OutcomeConflict, last)
	wantText(nil)

	store(verify.OutcomeAccepted, first)
	store(verify.OutcomeAccepted, last)
	store(verify.OutcomeExists, wrong)
	wantText(text)

	old := newWorldAt(t, level.V2)
	old.ok(old.Authority, kind.BookPropose, kind.BookBody{SHA256: hash, ID: "large", Currency: "EUR"})
	if r := old.Submit(old.Event(old.Authority, kind.BookStore, first))[0]; r.State == ledger.Sequenced && r.Outcome.Accepted() {
		t.Error("level 2 accepts book.store")
	}
}
