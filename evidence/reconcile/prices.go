package reconcile

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/gateway/repricing"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Repriced states both costs of the calls whose price was corrected after they were charged.
type Repriced struct {
	Calls    uint64 `json:"calls"`
	Currency string `json:"currency"`
	Charged  string `json:"charged"`
	Cost     string `json:"cost"` // which is compared

	charged, cost int64
}

func (r Repriced) String() string {
	return fmt.Sprintf("%d, charged %s %s and compared as %s %[3]s", r.Calls, r.Charged, r.Currency, r.Cost)
}

// prices are the approved versions of price books, with which a match corrects its calls.
type prices struct {
	versions  []repricing.Version
	corrector *repricing.Corrector
	loaded    map[nhi.Digest]*price.Book // those that a call has needed
}

func newPrices(versions []repricing.Version, load func(nhi.Digest) (*price.Book, error)) *prices {
	p := &prices{versions: versions, loaded: map[nhi.Digest]*price.Book{}}
	p.corrector = repricing.NewCorrector(versions, func(hash nhi.Digest) (*price.Book, error) {
		book, err := load(hash)
		if book != nil {
			p.loaded[hash] = book
		}
		return book, err
	})
	return p
}

// followCorrected is followCalls with corrected costs.
func (m *match) followCorrected(events source, visit func(*call)) error {
	var failed error
	err := followCalls(events, m.body, func(c *call) {
		if m.prices != nil && c.settlement != nil && !c.probe && failed == nil {
			failed = m.correct(c)
		}
		visit(c)
	})
	return cmp.Or(err, failed)
}

func (m *match) correct(c *call) error {
	charged := c.settlement
	corrected, err := m.prices.corrector.Correct(repricing.Call{ID: c.id, Ended: c.settled, Reservation: c.reservation, Settlement: charged}, m.body.LogSize)
	if err != nil || corrected == charged {
		return err
	}
	c.settlement, c.charged = corrected, charged
	if !m.inPeriod(c.start) || !m.compares(c) {
		return nil
	}
	i := slices.IndexFunc(m.Repriced, func(r Repriced) bool { return r.Currency == c.reservation.Currency })
	if i < 0 {
		i, m.Repriced = len(m.Repriced), append(m.Repriced, Repriced{Currency: c.reservation.Currency})
	}
	r := &m.Repriced[i]
	r.Calls, r.charged, r.cost = r.Calls+1, r.charged+int64(charged.Cost), r.cost+int64(corrected.Cost)
	r.Charged, r.Cost = amountText(r.charged, r.Currency), amountText(r.cost, r.Currency)
	return nil
}

// fetchPrices reads the approved versions. It returns nil if the caller may not.
func (j *Job) fetchPrices(ctx context.Context) (*prices, error) {
	const unreadable = "this role cannot read price books, so calls are compared at the prices that were charged, without later corrections"
	var versions []repricing.Version
	req := &cretov1.ListBooksRequest{Tenant: j.Tenant[:], PageSize: 1000}
	for b, err := range paging.Items(ctx, cretov1.NewBillingServiceClient(j.Client).ListBooks, req, (*cretov1.ListBooksResponse).GetBooks) {
		if status.Code(err) == codes.PermissionDenied {
			j.Warn(unreadable)
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		if b.ActivatedIndex != nil && len(b.GetSha256()) == len(nhi.Digest{}) {
			body := kind.BookBody{SHA256: nhi.Digest(b.GetSha256()), ID: b.GetId(), Currency: b.GetCurrency(), Effective: b.GetEffectiveNs()}
			versions = append(versions, repricing.Version{BookBody: body, Approved: b.GetActivatedIndex()})
		}
	}
	return newPrices(versions, func(hash nhi.Digest) (*price.Book, error) {
		book, err := pricebook.FetchBook(ctx, j.Client, j.Tenant, hash)
		if status.Code(err) == codes.PermissionDenied {
			j.Warn(unreadable)
			return nil, nil
		}
		if errors.As(err, new(*pricebook.NotStoredError)) {
			return nil, nil
		}
		return book, err
	}), nil
}

// approval is a book.activate in a pack's manifest.
type approval struct {
	Entry uint64 `json:"entry,string"`
	Body  []byte `json:"body"`
}

func bookFile(dir string, hash nhi.Digest) string {
	return filepath.Join(dir, pricesDir, hex.EncodeToString(hash[:])+".json")
}

// write copies the books that were needed into a pack, and returns the approvals before a leaf.
func (p *prices) write(dir string, end uint64) (list []approval, err error) {
	if err := os.Mkdir(filepath.Join(dir, pricesDir), 0o700); err != nil {
		return nil, err
	}
	for hash, book := range p.loaded {
		if err := os.WriteFile(bookFile(dir, hash), book.Canonical(), 0o600); err != nil {
			return nil, err
		}
	}
	for _, v := range p.versions {
		body, err := v.Encode()
		if err != nil {
			return nil, err
		}
		if v.Approved < end {
			list = append(list, approval{v.Approved, body})
		}
	}
	return list, nil
}

// readPrices returns the prices of a pack. Each book is checked against its hash.
func readPrices(dir string, approvals []approval) (*prices, error) {
	var versions []repricing.Version
	for _, a := range approvals {
		body, err := kind.DecodeBookBody(a.Body)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", manifestFile, err)
		}
		versions = append(versions, repricing.Version{BookBody: *body, Approved: a.Entry})
	}
	return newPrices(versions, func(hash nhi.Digest) (*price.Book, error) {
		text, err := boundedfile.Read(bookFile(dir, hash), kind.MaxBookParts*kind.BookPartSize)
		switch {
		case errors.Is(err, fs.ErrNotExist): // the cluster had only its hash
			return nil, nil
		case err != nil:
			return nil, err
		case sha256.Sum256(text) != hash:
			return nil, fmt.Errorf("%s was changed", bookFile("", hash))
		}
		return price.ParseBook(text)
	}), nil
}

// approvalCheck compares the approvals that a pack states with its log. Those from before the log
// are older than every call in it, and so correct none.
type approvalCheck struct {
	first  *uint64 // the log's first leaf
	logged map[uint64]kind.BookBody
}

func (c *approvalCheck) add(leaf *verify.Leaf, payload []byte) error {
	if c.first == nil {
		c.first, c.logged = new(leaf.Index), map[uint64]kind.BookBody{}
	}
	if leaf.Kind != kind.BookActivate || !leaf.Outcome.Code.Accepted() {
		return nil
	}
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return err
	}
	body, err := kind.DecodeBookBody(ev.Body)
	c.logged[leaf.Index] = *body
	return err
}

// agrees reports whether p has exactly the log's approvals before a leaf.
func (c *approvalCheck) agrees(p *prices, end uint64) bool {
	stated := map[uint64]kind.BookBody{}
	for _, v := range p.versions {
		if _, repeated := stated[v.Approved]; repeated {
			return false
		}
		if v.Approved >= *c.first {
			stated[v.Approved] = v.BookBody
		}
	}
	maps.DeleteFunc(c.logged, func(index uint64, _ kind.BookBody) bool { return index >= end })
	return maps.Equal(stated, c.logged)
}
