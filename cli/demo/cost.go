package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/creto-systems/creto/billing/chaincost"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// costFile is the proof of the cost table.
const costFile = "chains.creto-cost"

// demoCost is the cost of each delegation chain.
type demoCost struct {
	book     *price.Book
	queried  *chaincost.Table // as the cluster reported it
	verified *chaincost.Table // as creto verify computed it
}

// queryCost asks the cluster for the cost table, and downloads its proof.
func (d *demo) queryCost(ctx context.Context) (string, error) {
	tenant := d.people.tenant[:]
	rpc := cretov1.NewCostServiceClient(d.client)
	r, err := creto.Answer(ctx, d.client, rpc.StreamCost, &cretov1.QueryCostRequest{Tenant: tenant}, nil)
	if err != nil {
		return "", err
	}
	if d.cost.queried, err = chaincost.FromQuery(r); err != nil {
		return "", err
	}
	req := &cretov1.GetCostProofRequest{Tenant: tenant, Book: string(d.cost.book.Canonical()), ByChain: true}
	_, err = evidence.Download(ctx, filepath.Join(d.dir, "audit", costFile), func(ctx context.Context) (io.Reader, error) {
		return d.client.CostProof(ctx, req, nil)
	})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("the cluster reports a total cost of %s %s; downloaded its proof by delegation chain",
		chaincost.FormatAmount(r.GetAmount()), r.GetCurrency()), nil
}

// verifyCost has creto verify compute the cost table, and checks it against the cluster's answer.
func (d *demo) verifyCost(ctx context.Context) (string, error) {
	code, out, err := d.runVerify(ctx, []string{"--output", "json"}, costFile)
	if err != nil {
		return "", err
	}
	if code != exit.OK {
		return "", fmt.Errorf("creto verify exited with %d:\n%s", code, out)
	}
	var results []evidence.Verified
	if err := json.Unmarshal([]byte(out), &results); err != nil {
		return "", fmt.Errorf("read the output of creto verify: %w", err)
	}
	if len(results) != 1 || results[0].Cost == nil {
		return "", errors.New("creto verify printed no cost table")
	}
	c := &d.cost
	if c.verified = results[0].Cost; !reflect.DeepEqual(c.verified, c.queried) {
		return "", fmt.Errorf("the proof gives %+v, but the cluster reported %+v", *c.verified, *c.queried)
	}
	return fmt.Sprintf("creto verify recomputed the cost of %d delegation chains from the log and the price book\n"+
		"every amount equals the cluster's answer", len(c.verified.Chains)), nil
}

// printCost prints the verified cost table and the command that reproduces it.
func (d *demo) printCost() {
	roles := make(map[string]string)
	for _, h := range []*demoHuman{d.people.lead, d.people.controller} {
		roles[h.ID().String()] = h.part
	}
	for _, a := range d.people.agents {
		roles[a.id.String()] = a.part
	}
	table := d.cost.verified.NamedLines(func(id string) string { return roles[id] })
	if d.run.reportLog == 0 {
		table = append(table, "SANDBOX is empty because the sandbox step was skipped.")
	}
	d.report.section("Cost by delegation chain, verified offline")
	d.report.indented(
		"OTHER is the traffic that the agents reported themselves, and a fee for the payment.",
		"This command reproduces the table, with IDs in the CHAIN column because the log has no names:",
		"", d.verifyCommand(costFile), "")
	d.report.indented(table...)
}

// verifyCommand returns the shell command that verifies a downloaded file.
func (d *demo) verifyCommand(name string) string {
	audit := typed(filepath.Join(d.dir, "audit"))
	words := []string{typed(d.program), "verify", filepath.Join(audit, name), "--trust", filepath.Join(audit, demoTrustFile)}
	return strings.Join(cmdenv.Map(words, shellword.Quote), " ")
}
