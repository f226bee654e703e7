package apply

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// wanted is what a folder of files says should be: by name, whoever reads it.
type wanted struct {
	Accounts  map[string]*wantedAccount `json:"accounts,omitempty"` // by path: "search", "search/indexer"
	Meters    map[string]*wantedMeter   `json:"meters,omitempty"`
	Quotas    []*wantedQuota            `json:"quotas,omitempty"`
	Customers []*wantedCustomer         `json:"customers,omitempty"`
	Prices    []*wantedBook             `json:"prices,omitempty"`
}

type wantedAccount struct {
	Type   string `json:"type"`
	Closed bool   `json:"closed,omitempty"`
}

type wantedMeter struct {
	Unit        string   `json:"unit,omitempty"`
	Scale       uint8    `json:"scale,omitempty"`
	Aggregation string   `json:"aggregation,omitempty"` // default sum
	Kind        string   `json:"kind,omitempty"`
	Property    string   `json:"property,omitempty"`
	GroupBy     []string `json:"group_by,omitempty"`
	Description string   `json:"description,omitempty"`
	// Filters are the values that a dimension may have.
	Filters map[string][]string `json:"filters,omitempty"`
}

type wantedQuota struct {
	Account    string   `json:"account,omitempty"` // path; none = the tenant
	Meter      string   `json:"meter"`
	Period     string   `json:"period"`
	Limit      *uint64  `json:"limit"`
	Mode       string   `json:"mode,omitempty"` // default block
	Anchor     uint8    `json:"anchor,omitempty"`
	Thresholds []uint16 `json:"thresholds,omitempty"`
	Burst      uint64   `json:"burst,omitempty"`
	Each       *uint64  `json:"each,omitempty"`
	Beyond     uint64   `json:"beyond,omitempty"`
	Carry      uint64   `json:"carry,omitempty"`
	CarryLeast uint64   `json:"carry_least,omitempty"`
	Until      string   `json:"until,omitempty"` // of mode observe, RFC 3339

	reason string // of this change; no file says it
}

// idsFile keeps which account a path is, since ids are random and the ledger knows no names. It belongs beside the other files.
const idsFile = "creto.ids.yaml"

// readWanted reads all YAML files of a folder as one.
func readWanted(dir string) (*wanted, map[string]nhi.ID, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	var names []string
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); (ext == ".yaml" || ext == ".yml") && e.Name() != "."+idsFile { // which an interrupted writeIDs leaves
			names = append(names, filepath.Join(dir, e.Name()))
		}
	}
	w, ids := &wanted{Accounts: make(map[string]*wantedAccount), Meters: make(map[string]*wantedMeter)}, make(map[string]nhi.ID)
	for _, name := range names {
		b, err := cmdenv.ReadBounded(name, cmdenv.MaxPriceFile)
		if err != nil {
			return nil, nil, err
		}
		into := any(new(wanted))
		if filepath.Base(name) == idsFile {
			into = &ids
		}
		if err := decodeStrictly(b, into); err != nil {
			return nil, nil, fmt.Errorf("read %s: %w", name, err)
		}
		if part, ok := into.(*wanted); ok {
			if err := w.add(part); err != nil {
				return nil, nil, fmt.Errorf("read %s: %w", name, err)
			}
		}
	}
	if len(names) == 0 {
		return nil, nil, fmt.Errorf("no *.yaml or *.yml in %s", dir)
	}
	if ids == nil { // the file says null
		ids = make(map[string]nhi.ID)
	}
	return w, ids, errors.Join(w.check(ids), w.checkCustomers(), w.readPrices(dir))
}

// decodeStrictly reads YAML or JSON of which nothing is passed over: of two lists under one key the decoder would make a mixture.
func decodeStrictly(text []byte, into any) error {
	b, err := cmdenv.AsJSON(text)
	if err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return err
	}
	if len(bytes.TrimSpace(b[d.InputOffset():])) > 0 {
		return errors.New("something follows the document")
	}
	d = json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	if key := price.RepeatedKey(d); key != "" {
		return fmt.Errorf("the key %s stands twice in one mapping", key)
	}
	return nil
}

func (w *wanted) add(part *wanted) error {
	for name, a := range part.Accounts {
		if w.Accounts[name] != nil {
			return fmt.Errorf("account %s stands in two files", name)
		}
		w.Accounts[name] = a
	}
	for name, m := range part.Meters {
		if w.Meters[name] != nil {
			return fmt.Errorf("meter %s stands in two files", name)
		}
		w.Meters[name] = m
	}
	if slices.Contains(part.Quotas, nil) || slices.Contains(part.Customers, nil) || slices.Contains(part.Prices, nil) {
		return errors.New("a list has an empty entry")
	}
	w.Quotas = append(w.Quotas, part.Quotas...)
	w.Customers = append(w.Customers, part.Customers...)
	w.Prices = append(w.Prices, part.Prices...)
	return nil
}

// check refuses what cannot be made, before anything is.
func (w *wanted) check(ids map[string]nhi.ID) error {
	paths := make(map[nhi.ID]string)
	for _, name := range slices.Sorted(maps.Keys(w.Accounts)) {
		a := w.Accounts[name]
		if a == nil || name == "" || path.Clean(name) != name || strings.HasPrefix(name, "/") || strings.HasPrefix(name, ".") {
			return fmt.Errorf("account %q: want a path like search/indexer, and its type", name)
		}
		if up := path.Dir(name); up != "." && w.Accounts[up] == nil {
			return fmt.Errorf("account %s: there is no account %s in the files", name, up)
		}
		body, err := kind.AccountBody{ID: nhi.ID{1}, Type: a.Type}.Encode()
		if err == nil {
			_, err = kind.DecodeAccountBody(body)
		}
		if err != nil {
			return fmt.Errorf("account %s: %w", name, err)
		}
		if other, taken := paths[ids[name]]; taken && !ids[name].IsZero() {
			return fmt.Errorf("accounts %s and %s have the same id in %s", other, name, idsFile)
		}
		paths[ids[name]] = name
	}
	type place struct {
		account, meter string
		period         kind.Period // one for all rolling windows of hours, one for those of days
	}
	seen := make(map[place]string)
	for _, q := range w.Quotas {
		if q.Account != "" && w.Accounts[q.Account] == nil {
			return fmt.Errorf("quota %s: there is no account %s in the files", q.name(), q.Account)
		}
		b, err := q.body(nhi.ID{1})
		if err != nil {
			return fmt.Errorf("quota %s: %w", q.name(), err)
		}
		at := place{q.Account, q.Meter, b.Period}
		if other, taken := seen[at]; taken {
			return fmt.Errorf("quota %s takes the place of %s, which is in the files too", q.name(), other)
		}
		seen[at] = q.name()
	}
	for _, name := range slices.Sorted(maps.Keys(w.Meters)) {
		if _, err := w.Meters[name].body(name, 1); err != nil {
			return fmt.Errorf("meter %s: %w", name, err)
		}
	}
	return nil
}

func (w *wanted) checkCustomers() error {
	seen := make(map[string]bool)
	owners := make(map[nhi.Digest]string)
	for _, c := range w.Customers {
		if c.Account != "" && w.Accounts[c.Account] == nil {
			return fmt.Errorf("customer %s: there is no such account in the files", c.name())
		}
		if seen[c.Account] {
			return fmt.Errorf("account %s has two customers", c.name())
		}
		seen[c.Account] = true
		b, err := c.body(nhi.ID{1})
		if err != nil {
			return fmt.Errorf("customer %s: %w", c.name(), err)
		}
		for _, d := range b.Externals {
			if other, taken := owners[d]; taken {
				return fmt.Errorf("customers %s and %s share an external id", other, c.name())
			}
			owners[d] = c.name()
		}
	}
	return nil
}

func (w *wanted) readPrices(dir string) error {
	seen := make(map[string]bool)
	for _, b := range w.Prices {
		if err := b.read(dir); err != nil {
			return fmt.Errorf("price book %s: %w", cmp.Or(b.File, b.ID), err)
		}
		name := bookName(b.body.ID, b.body.Effective)
		if seen[name] {
			return fmt.Errorf("price book %s stands there twice", name)
		}
		seen[name] = true
	}
	return nil
}

func wantedDigest(text string) (nhi.Digest, error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(nhi.Digest{}) {
		return nhi.Digest{}, fmt.Errorf("digest %q is not 64 hexadecimal digits", text)
	}
	return nhi.Digest(b), nil
}

func (q *wantedQuota) name() string { return q.Account + ":" + q.Meter + "/" + q.Period }

func (q *wantedQuota) body(account nhi.ID) (*kind.QuotaBody, error) {
	if q.Limit == nil {
		return nil, errors.New("has no limit; 0 allows nothing")
	}
	b := &kind.QuotaBody{
		Account: account, Meter: q.Meter, Limit: *q.Limit, Mode: kind.Block, Anchor: q.Anchor, Thresholds: q.Thresholds, Burst: q.Burst, Each: q.Each, Beyond: q.Beyond,
		Reason: q.reason,
	}
	var ok bool
	if b.Period, b.Last, ok = kind.ParseSpan(q.Period); !ok || b.Period.Span(b.Last) != q.Period {
		return nil, fmt.Errorf("period %q is not known", q.Period)
	}
	if q.Mode != "" {
		if b.Mode, ok = kind.ParseMode(q.Mode); !ok {
			return nil, fmt.Errorf("mode %q is not known", q.Mode)
		}
	}
	if q.Carry != 0 || q.CarryLeast != 0 {
		b.Carry = &kind.Carry{Min: q.CarryLeast, Max: q.Carry}
	}
	if q.Until != "" {
		t, err := time.Parse(time.RFC3339Nano, q.Until)
		if err != nil {
			return nil, fmt.Errorf("until %q is not a time in RFC 3339", q.Until)
		}
		b.Until = t.UnixNano()
	}
	return b, b.Check()
}

func (m *wantedMeter) body(name string, version uint32) (*kind.MeterBody, error) {
	if m == nil {
		return nil, errors.New("says nothing")
	}
	b := &kind.MeterBody{
		Name: name, Version: version, Unit: m.Unit, Scale: m.Scale, Kind: m.Kind, Property: m.Property, GroupBy: slices.Sorted(slices.Values(m.GroupBy)),
		Description: m.Description,
	}
	for _, d := range slices.Sorted(maps.Keys(m.Filters)) {
		b.Filters = append(b.Filters, kind.Filter{Dimension: d, Values: slices.Sorted(slices.Values(m.Filters[d]))})
	}
	text := m.Aggregation
	if text == "" {
		text = "sum"
	}
	var ok bool
	if b.Aggregation, ok = kind.ParseAggregation(text); !ok {
		return nil, fmt.Errorf("aggregation %q is not known", text)
	}
	return b, b.Check()
}

// writeIDs replaces the file of ids.
func writeIDs(dir string, ids map[string]nhi.ID) error {
	text := make(map[string]string, len(ids))
	for name, id := range ids {
		text[name] = id.String()
	}
	var b bytes.Buffer
	fmt.Fprintln(&b, "# Which account of the ledger each path is. Written by creto apply; keep it with the other files.")
	if err := cmdenv.WriteYAML(&b, text); err != nil {
		return err
	}
	tmp := filepath.Join(dir, "."+idsFile)
	if err := os.WriteFile(tmp, b.Bytes(), 0o644); err != nil {
		return err
	}
	return os.Rename(tmp, filepath.Join(dir, idsFile))
}
