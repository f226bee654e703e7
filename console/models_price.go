package console

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/modelprice"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// priceField is a price per million tokens. Name is that of its form field.
type priceField struct{ Name, Label, meter string }

var priceFields = []priceField{
	{"input", "Input", kind.TokensInput}, {"output", "Output", kind.TokensOutput},
	{"cache_read", "Cache read", kind.TokensCacheRead}, {"cache_write", "Cache write", kind.TokensCacheWrite},
}

// CanPrice reports whether the person can propose and approve prices. The ledger enforces it.
func (s *session) CanPrice() bool {
	return s.Roles.Has(roles.TenantAdmin) || s.Roles.Has(roles.Billing)
}

// bookPlan adds the events of package invoicing to a proposal.
type bookPlan struct {
	*proposal
	tenant nhi.ID
}

func (b bookPlan) Tenant() nhi.ID { return b.tenant }

func (b bookPlan) Do(ctx context.Context, name string, body []byte, _ ...creto.EventOption) (*creto.Result, error) {
	return nil, b.Submit(ctx, change.Event{Kind: name, Account: b.tenant, Body: body})
}

// priceModel proposes a version of the book with one more model. A book can have megabytes, so both
// posts build it from the same base version and time.
func (c *Console) priceModel(r *request) error {
	var own *plannedPrice
	_, err := c.confirmChecked(r, func(p *proposal) error {
		base, err := c.priceBase(r)
		if err != nil {
			return err
		}
		p.Large, p.Result["base"] = true, hex.EncodeToString(base.GetSha256())
		p.Result["effective"] = strconv.FormatInt(max(r.Now-r.Now%int64(time.Second), base.GetEffectiveNs()), 10)
		_, err = c.planPrice(r, p)
		return asInputError(err)
	}, func(p *proposal) (err error) {
		if own, err = c.planPrice(r, p); err != nil {
			return err
		}
		base, err := c.priceBase(r)
		if err == nil && hex.EncodeToString(base.GetSha256()) != p.Result["base"] && !bytes.Equal(base.GetSha256(), own.hash[:]) {
			return failure(http.StatusConflict, "The prices changed while you were confirming. Submit the form again.")
		}
		return err
	})
	if err != nil {
		return err
	}
	notice := "The price was proposed. It applies once it is approved on this page."
	if own.note != "" {
		notice += " " + own.note + "."
	}
	return c.done(r, r.Path("/prices"), notice)
}

// priceBase returns the version to build on: the person's own pending proposal, or the one in force.
func (c *Console) priceBase(r *request) (*cretov1.PriceBook, error) {
	m, err := c.readCatalog(r)
	switch name := strings.TrimSpace(r.PostForm.Get("model")); {
	case err != nil:
		return nil, err
	case m.book == nil:
		return nil, failure(http.StatusConflict, "No stored price book is in force. Publish one with creto setup or creto price publish.")
	case modelprice.Has(m.book, name):
		return nil, failure(http.StatusBadRequest, "The price book already lists %q. To change its prices, run creto price add-model with --replace.", name)
	case m.Version.UntilNs != nil:
		return nil, failure(http.StatusConflict, "A later version of the price book is approved, and would drop this model. Add it to both with creto price add-model.")
	}
	pending, err := c.pendingBooks(r)
	switch versions := pending[m.Version.GetId()]; {
	case len(versions) == 0:
		return m.Version, err
	// Building on another person's version would let them approve their own prices. Building on a
	// correction would leave its earlier versions out.
	case len(versions) > 1 || !bytes.Equal(versions[0].GetProposedBy(), r.Human[:]):
		return nil, failure(http.StatusConflict, "Another proposal is waiting on the Prices page. Approve it first, or leave it out with creto price add-model --base.")
	default:
		return versions[0], err
	}
}

// plannedPrice is the last result of planPrice. It saves seconds if the second post reaches the same node.
type plannedPrice struct {
	inputs string
	hash   nhi.Digest
	events []change.Event
	note   string // about the cache prices
}

// planPrice adds the events that propose and store the new version.
func (c *Console) planPrice(r *request, p *proposal) (*plannedPrice, error) {
	form := maps.Clone(r.PostForm)
	form.Del(passkeyField)
	inputs := fmt.Sprint(r.Tenant, p.Result, form.Encode())
	if last := c.price.Load(); last != nil && last.inputs == inputs {
		p.Events = last.events
		return last, nil
	}
	var hash nhi.Digest
	_, _ = hex.Decode(hash[:], []byte(p.Result["base"])) // the result is sealed, so it parses
	effective, _ := strconv.ParseInt(p.Result["effective"], 10, 64)
	book, err := c.fetchBook(r, hash)
	if err != nil {
		return nil, err
	}
	book, note, err := addFormModel(r, book)
	if err != nil {
		return nil, err
	}
	book.Effective = time.Unix(0, effective).UTC()
	body, err := invoicing.BookBody(book)
	if err != nil {
		return nil, err
	}
	to := bookPlan{p, r.Tenant}
	if _, err := invoicing.SignBook(r.Context(), to, kind.BookPropose, body); err != nil {
		return nil, err
	}
	if err := invoicing.StoreBook(r.Context(), to, book); err != nil {
		return nil, err
	}
	planned := &plannedPrice{inputs, body.SHA256, p.Events, note}
	c.price.Store(planned)
	return planned, nil
}

// addFormModel returns a copy of the book with the form's model, and a note on its cache prices.
func addFormModel(r *request, book *price.Book) (_ *price.Book, note string, err error) {
	field := func(name string) string { return strings.TrimSpace(r.PostForm.Get(name)) }
	name, like, prices := field("model"), field("like"), map[string]price.Decimal{}
	if err := modelprice.CheckName(name); err != nil {
		return nil, "", err
	}
	for _, f := range priceFields {
		if field(f.Name) == "" {
			continue
		}
		if prices[f.meter], err = modelprice.ParsePerMillion(field(f.Name)); err != nil {
			return nil, "", fmt.Errorf("%s %w", f.Label, err)
		}
	}
	switch {
	case like != "" && len(prices) == 0:
		book, err = modelprice.Alias(book, name, "", like)
		return book, "", err
	case like != "" || field("input") == "" || field("output") == "":
		return nil, "", errors.New("enter either an input and an output price, or a model whose prices to copy; for an embedding model, the output price is 0")
	}
	if prices, note, err = modelprice.WithCachePrices(book, name, prices); err != nil {
		return nil, "", fmt.Errorf("%w; for a model without a cache, enter the input price for both", err)
	}
	book, err = modelprice.Add(book, name, []price.Rate{{Prices: prices}})
	return book, note, err
}

// parsedBook is the price book that was read last, because parsing a large one is slow.
type parsedBook struct {
	hash nhi.Digest
	book *price.Book
}

// fetchBook returns a book that the API has listed for the person. The caller must not change it.
func (c *Console) fetchBook(r *request, hash nhi.Digest) (*price.Book, error) {
	if last := c.book.Load(); last != nil && last.hash == hash {
		return last.book, nil
	}
	book, err := pricebook.FetchBook(r.Context(), c.cfg.Conn, r.Tenant, hash)
	if err == nil {
		c.book.Store(&parsedBook{hash, book})
	}
	return book, err
}
