package apply

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// wantedBook is a price book that should be in force: its file, or all that the ledger knows of one.
type wantedBook struct {
	File string `json:"file,omitempty"` // below the folder

	ID        string `json:"id,omitempty"`
	Currency  string `json:"currency,omitempty"`
	Effective string `json:"effective,omitempty"` // RFC 3339
	SHA256    string `json:"sha256,omitempty"`

	body *kind.BookBody // set by read
}

func (b *wantedBook) read(dir string) error {
	if b.File == "" {
		hash, err := wantedDigest(b.SHA256)
		if err != nil {
			return fmt.Errorf("no file, and %w", err)
		}
		t, err := time.Parse(time.RFC3339Nano, b.Effective)
		if err != nil || !time.Unix(0, t.UnixNano()).Equal(t) {
			return fmt.Errorf("effective %q is not a time in RFC 3339, or too far away", b.Effective)
		}
		b.body = &kind.BookBody{SHA256: hash, ID: b.ID, Currency: b.Currency, Effective: t.UnixNano()}
		return b.body.Check()
	}
	if *b != (wantedBook{File: b.File}) || !filepath.IsLocal(b.File) {
		return errors.New("want a file below the folder, and nothing beside it")
	}
	b.File = filepath.Join(dir, b.File)
	text, err := cmdenv.ReadBounded(b.File, cmdenv.MaxPriceFile)
	if err == nil {
		text, err = cmdenv.AsJSON(text)
	}
	if err != nil {
		return err
	}
	book, err := price.ParseBook(text)
	if err == nil {
		b.body, err = cmdenv.BookBody(book)
	}
	return err
}

// bookName tells books apart: of two with one name, the one approved later takes the other's place entirely.
func bookName(id string, effective int64) string {
	return id + "@" + time.Unix(0, effective).UTC().Format(time.RFC3339Nano)
}

func bookText(currency string, hash []byte) string {
	return fmt.Sprintf("%s, sha256 %.6x", currency, hash)
}

// replaced says whether another book has taken the place of one from its very beginning.
func replaced(b *cretov1.PriceBook) bool {
	return b.UntilNs != nil && b.GetUntilNs() <= b.GetEffectiveNs()
}

func booksThere(ctx context.Context, cl *creto.Client, tenant nhi.ID) (out []*cretov1.PriceBook, err error) {
	req := &cretov1.ListBooksRequest{Tenant: tenant[:], PageSize: 1000}
	for {
		r, err := cretov1.NewBillingServiceClient(cl).ListBooks(ctx, req)
		if err != nil {
			return nil, err
		}
		out = append(out, r.GetBooks()...)
		if req.Cursor = r.GetNextCursor(); req.Cursor == "" {
			return out, nil
		}
	}
}

// planPrices proposes books. It never activates one: that takes a second person.
func planPrices(ctx context.Context, cl *creto.Client, tenant nhi.ID, w *wanted) (plan []change, err error) {
	if len(w.Prices) == 0 {
		return nil, nil
	}
	there, err := booksThere(ctx, cl, tenant)
	if err != nil {
		return nil, err
	}
	for _, book := range w.Prices {
		b := book.body
		var old *cretov1.PriceBook
		if i := slices.IndexFunc(there, func(o *cretov1.PriceBook) bool { return bytes.Equal(o.GetSha256(), b.SHA256[:]) }); i >= 0 {
			old = there[i]
			there = slices.Delete(there, i, i+1)
		}
		step := change{changeView: changeView{What: "price book", Name: bookName(b.ID, b.Effective), To: bookText(b.Currency, b.SHA256[:])}}
		same := old.GetId() == b.ID && old.GetCurrency() == b.Currency && old.GetEffectiveNs() == b.Effective
		switch active := old.GetActivatedIndex() != 0; {
		case active && !same:
			step.Do, step.From = "extra", "approved as "+bookName(old.GetId(), old.GetEffectiveNs())+" in "+old.GetCurrency()
		case active && replaced(old):
			step.Do, step.From = "extra", "replaced by another book"
		case active:
			continue
		case same:
			step.Do, step.From = "pending", "proposed"
		default:
			step.Do, step.kind, step.body = "propose", kind.BookPropose, b.Encode
			step.options = []creto.EventOption{creto.WithLink(nhi.LinkID{}), creto.WithAccount(tenant)}
		}
		if step.Do != "extra" {
			step.next = fmt.Sprintf("price book %s is in force once another human with the role billing runs `creto price approve %s`", b.ID, cmp.Or(book.File, book.SHA256))
		}
		plan = append(plan, step)
	}
	for _, b := range there {
		// A book that another follows is history, unless it has ended one of the files.
		cuts := func(o *wantedBook) bool { return o.body.ID == b.GetId() && o.body.Effective < b.GetEffectiveNs() }
		if b.ActivatedIndex != nil && !replaced(b) && (b.UntilNs == nil || slices.ContainsFunc(w.Prices, cuts)) {
			plan = append(plan, change{changeView: changeView{"extra", "price book", bookName(b.GetId(), b.GetEffectiveNs()), bookText(b.GetCurrency(), b.GetSha256()), ""}})
		}
	}
	return plan, nil
}
