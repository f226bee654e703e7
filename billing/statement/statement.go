// Package statement fetches a period's cost statement and writes it as CSV. The CLI and the console
// both use it, so they produce the same bytes.
package statement

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var header = []string{
	"day", "team", "person", "agent", "provider", "model", "input_tokens", "output_tokens", "cached_tokens", "cache_write_tokens",
	"cost", "currency", "correction", "corrects_day", "product", "partly_unpriced", "team_id", "person_id", "agent_id",
}

// OwnRowsOnly is why a statement is incomplete if the caller's role has narrowed it.
const OwnRowsOnly = "your role reads only your own usage"

// File is a statement.
type File struct {
	CSV        []byte
	Open       bool     // the period has not ended, so its rows can change
	Unpriced   bool     // some row excludes usage without a price
	Partial    bool     // that usage needs a price
	Estimated  bool     // some row has a fallback price
	Incomplete string   // why rows may be missing
	SalesOnly  []string // meters whose usage no row has, because only selling prices cover it
}

// NeedsPrice reports whether a total is incomplete without a price for a product's usage. The cluster
// counts its own tool calls, sandboxes, messages and approvals unasked, and nobody sends a bill for them.
func NeedsPrice(product string) bool { return product == kind.Inference || product == kind.Metering }

// Fetch returns the statement of a period. The request has the tenant, and can have filters and a
// book's ID. mark adds the column estimated_price. progress may be nil.
func Fetch(ctx context.Context, conn grpc.ClientConnInterface, req *cretov1.QueryCostRequest, p Period, mark bool, progress func(done, total uint64)) (*File, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	req = proto.CloneOf(req)
	req.Statement, req.FromTimeNs, req.ToTimeNs = true, p.From.UnixNano(), p.To.UnixNano()
	stream, err := cretov1.NewCostServiceClient(conn).StreamCost(ctx, req)
	if err != nil {
		return nil, err
	}
	w := &writer{conn: conn, tenant: names.ToID(req.GetTenant()), names: make(map[object]string), mark: mark}
	if err := w.writeHeader(); err != nil {
		return nil, err
	}
	for {
		res, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		if news := res.GetProgress(); news != nil {
			if progress != nil {
				progress(news.GetDone(), news.GetTotal())
			}
			continue
		}
		if err := w.write(ctx, res.GetStatement().GetRows()); err != nil {
			return nil, err
		}
		if read := res.GetRead(); read != nil {
			open := read.GetTimeNs() < req.GetToTimeNs()
			return &File{
				CSV: w.csv.Bytes(), Open: open, Unpriced: w.unpriced, Partial: w.partial, Estimated: w.estimated, Incomplete: res.GetWhy(),
				SalesOnly: res.GetStatement().GetSalesOnlyMeters(),
			}, nil
		}
	}
}

type object struct {
	kind names.Kind
	id   nhi.ID
}

type writer struct {
	conn      grpc.ClientConnInterface
	tenant    nhi.ID
	names     map[object]string
	csv       bytes.Buffer
	unpriced  bool
	partial   bool
	estimated bool

	// mark adds a last column. It is optional, so that a statement equals its saved copies.
	mark bool
}

func (w *writer) writeHeader() error {
	columns := slices.Clone(header)
	if w.mark {
		columns = append(columns, "estimated_price")
	}
	return table.WriteCSV(&w.csv, columns, nil)
}

func (w *writer) write(ctx context.Context, rows []*cretov1.StatementRow) error {
	var accounts, identities [][]byte
	for _, r := range rows {
		accounts, identities = append(accounts, r.GetTeams()...), append(identities, r.GetPerson(), r.GetAgent())
	}
	if err := cmp.Or(w.load(ctx, names.Account, accounts), w.load(ctx, names.Identity, identities)); err != nil || len(rows) == 0 {
		return err
	}
	records := make([][]string, len(rows))
	for i, r := range rows {
		var path []string
		var team []byte
		for _, team = range r.GetTeams() {
			path = append(path, w.name(names.Account, team))
		}
		records[i] = []string{
			r.GetDay(), strings.Join(path, "/"), w.name(names.Identity, r.GetPerson()), w.name(names.Identity, r.GetAgent()), r.GetProvider(), r.GetModel(),
			r.GetInputTokens(), r.GetOutputTokens(), r.GetCachedTokens(), r.GetCacheWriteTokens(), r.GetAmount(), r.GetCurrency(),
			r.GetCorrection(), r.GetCorrectedDay(), r.GetProduct(), strconv.FormatBool(r.GetUnpriced()), idText(team), idText(r.GetPerson()), idText(r.GetAgent()),
		}
		if w.mark {
			records[i] = append(records[i], strconv.FormatBool(r.GetEstimatedPrice()))
		}
		w.unpriced = w.unpriced || r.GetUnpriced()
		w.partial = w.partial || r.GetUnpriced() && NeedsPrice(r.GetProduct())
		w.estimated = w.estimated || r.GetEstimatedPrice()
	}
	return table.WriteCSV(&w.csv, records[0], records[1:])
}

// load reads the names that are not known yet. A name never changes until it is erased, whereas a
// label changes when another object gets the same name or an account moves.
func (w *writer) load(ctx context.Context, kind names.Kind, list [][]byte) error {
	var missing []nhi.ID
	for _, raw := range list {
		o := object{kind, names.ToID(raw)}
		if _, known := w.names[o]; !known && len(raw) > 0 {
			w.names[o], missing = o.id.String(), append(missing, o.id)
		}
	}
	d, err := names.Describe(ctx, w.conn, w.tenant, kind, missing)
	if status.Code(err) == codes.PermissionDenied {
		return nil
	} else if err != nil {
		return fmt.Errorf("read the statement's names: %w", err)
	}
	for _, e := range d.Entries() {
		w.names[object{kind, e.ID}] = cmp.Or(e.Name, e.ID.String())
	}
	return nil
}

// name returns an object's name, or else its ID.
func (w *writer) name(kind names.Kind, id []byte) string {
	return w.names[object{kind, names.ToID(id)}]
}

func idText(id []byte) string {
	if len(id) == 0 {
		return ""
	}
	return names.ToID(id).String()
}
