package console

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/billing/modelprice"
	changerequest "github.com/creto-systems/creto/internal/change/request"
	"github.com/creto-systems/creto/internal/console/changereview"
	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/internal/oversight/policy"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
)

// requestStep is one event of a waiting request.
type requestStep struct {
	changereview.Step
	Title  string
	Diffs  []fileDiff          // of a policy
	Prices []modelprice.Change // of a price book
	Notes  []string
}

// committedStep is one event of a confirmed request.
type committedStep struct {
	Index          uint64
	Title, Outcome string
}

func (c requestPages) show(r *request) error {
	var data struct {
		*changeRequest
		NeedsCode bool
		Steps     []requestStep
		Committed []committedStep
	}
	var steps []changereview.Step
	err := c.withRequest(r, func(state *approvalapi.State, cr *changeRequest) (err error) {
		if data.changeRequest = cr; cr.plan != nil {
			data.NeedsCode = cr.plan.Code != ""
			steps, err = changereview.Describe(state, cr.plan.Events, r.Now)
			return err
		}
		if cr.State != changerequest.Confirmed && cr.State != changerequest.Done {
			return nil
		}
		leaves, err := changereview.Committed(state, cr.Request)
		for _, e := range leaves {
			data.Committed = append(data.Committed, committedStep{e.Index, sentenceCase(changereview.Action(e.Leaf.Kind)), e.Leaf.Outcome.Code.String()})
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, described := range steps {
		step := requestStep{Step: described, Title: sentenceCase(described.Action)}
		switch body := step.Body.(type) {
		case *kind.PublishBody:
			err = c.comparePolicy(r, &step, body)
		case *meterkind.BookBody:
			err = c.comparePrices(r, &step, body, steps)
		}
		if err != nil {
			return err
		}
		data.Steps = append(data.Steps, step)
	}
	return c.render(r, "request", page{Title: fmt.Sprintf("Change request %d", data.ID), Section: "requests", Data: data})
}

func (c requestPages) comparePolicy(r *request, step *requestStep, body *kind.PublishBody) error {
	current, err := c.readPolicy(r)
	if err != nil {
		return err
	}
	chains, err := kind.DecodeChains(body.Chains)
	if err != nil {
		return err
	}
	people, err := c.describePolicies(r, []*oversight.Policy{current.Policy}, policy.Humans(chains)...)
	if err != nil {
		return err
	}
	step.Notes = c.policyCluster(r).Warnings(r.Context(), body)
	if step.Diffs, err = diffPolicies(current.Bundle, policy.Bundle(body), people); err == nil && len(step.Diffs) == 0 {
		step.Notes = append(step.Notes, "the policy is the same as the current one")
	}
	return err
}

// comparePrices lists how a book differs from the version that it would replace. Its text is in the
// request, or is stored.
func (c requestPages) comparePrices(r *request, step *requestStep, body *meterkind.BookBody, all []changereview.Step) error {
	var text bytes.Buffer
	for _, other := range all {
		if part, ok := other.Body.(*meterkind.BookTextBody); ok && part.SHA256 == body.SHA256 {
			text.Write(part.Text)
		}
	}
	book, err := price.ParseBook(text.Bytes())
	if err != nil || sha256.Sum256(text.Bytes()) != body.SHA256 {
		book, err = c.fetchBook(r, body.SHA256)
	}
	if code := status.Code(err); err != nil && code != codes.Unavailable && code != codes.DeadlineExceeded {
		step.Notes = []string{"the prices cannot be shown, because neither this request nor the cluster has the whole book"}
		return nil
	} else if err != nil {
		return err
	}
	replaced, err := replacedBook(c.Console, r, body.ID, body.Effective)
	if err != nil {
		return err
	}
	if step.Prices = modelprice.Diff(replaced, book); len(step.Prices) > maxPriceChanges {
		step.Notes = []string{fmt.Sprintf("these are the first %d of %d changed prices", maxPriceChanges, len(step.Prices))}
		step.Prices = step.Prices[:maxPriceChanges]
	}
	return nil
}
