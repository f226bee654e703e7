package console

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// The most due reviews, and owners' grants, that the page lists at once.
const (
	maxReviews = 50
	maxAlways  = 200
)

type controlsPage struct {
	*cretov1.GetControlsResponse
	Approvals bool // the person can read standing grants and reviews
	Approver  bool
	Member    bool
	Reviews   []dueReview
	Always    []alwaysGrant
	Next      int // the skip of the next page of Always, or 0
}

type alwaysGrant struct {
	*oversight.StandingGrant
	Owner     string
	Command   string
	Suspended bool // by a restore
}

// DefinitionCode names the definition of an MCP tool that the grant covers, or is "".
func (g alwaysGrant) DefinitionCode() string { return definitionCode(g.Definition) }

// addAlways lists a page of a member's own grants, or of everybody's if member is zero.
func (p *controlsPage) addAlways(state *approvalapi.State, member nhi.ID, skip int) {
	p.StandingGrants = slices.DeleteFunc(p.StandingGrants, (*cretov1.StandingGrant).GetAlways)
	all := slices.DeleteFunc(oversight.StandingGrants(state.View, member, math.MaxInt), func(g *oversight.StandingGrant) bool { return !g.Terms.Always })
	if all = all[min(max(skip, 0), len(all)):]; len(all) > maxAlways {
		all, p.Next = all[:maxAlways], max(skip, 0)+maxAlways
	}
	for _, g := range all {
		_, suspended := g.SuspendedBy(state.View)
		p.Always = append(p.Always, alwaysGrant{g, state.Name(g.Human), state.CommandOf(g), suspended})
	}
}

type dueReview struct {
	*oversight.Approval
	AgentName, Breaker string
}

// Name returns the name of an identity that the page mentions, or its ID.
func (p *controlsPage) Name(id string) string { return cmp.Or(p.GetNames()[id], id) }

func (c *Console) showControls(r *request) (err error) {
	p := &controlsPage{Approvals: r.CanOpen(roles.ApprovalRead), Approver: r.Roles.Has(roles.Approver), Member: r.Roles.Has(roles.Member)}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		p.GetControlsResponse = state.Controls(r.controlsOf())
		skip, _ := strconv.Atoi(r.Form.Get("skip"))
		p.addAlways(state, r.controlsOf(), skip)
		for _, id := range p.ReviewsDue[:min(len(p.ReviewsDue), maxReviews)] {
			if a, ok := oversight.GetApproval(state.View, id); ok && (r.Can(roles.ApprovalRead) || a.Involves(r.Human)) {
				review := dueReview{Approval: a, AgentName: identityName(state, a.Agent)}
				if !a.BreakGlass.IsZero() {
					review.Breaker = identityName(state, a.BreakGlass)
				}
				p.Reviews = append(p.Reviews, review)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.render(r, "controls", page{Title: "Kill switches and grants", Section: "controls", Data: p})
}

// formAgent resolves the form field "agent".
func (c *Console) formAgent(r *request) (nhi.ID, error) {
	name := strings.TrimSpace(r.PostForm.Get("agent"))
	if name == "" {
		return nhi.ID{}, failure(http.StatusBadRequest, "Enter an agent's name or ID.")
	}
	return c.resolveIdentity(r, name)
}

// setKillSwitch sets or clears a switch. Only the field "all" selects the whole tenant.
func (c *Console) setKillSwitch(r *request) error {
	addenda, reason, err := r.textAddendum()
	if err != nil {
		return err
	}
	body := &kind.StopBody{Resume: r.PostForm.Has("clear"), Reason: reason}
	if !r.PostForm.Has("all") {
		if body.Agent, err = c.formAgent(r); err != nil {
			return err
		}
	}
	if err := (requestPages{c}).commitSwitch(r, body, addenda); err != nil {
		return err
	}
	if body.Resume {
		return c.done(r, r.Path("/controls"), "The kill switch was cleared.")
	}
	return r.redirect(r.Path("/controls")) // the banner confirms it
}

func (c *Console) createStandingGrant(r *request) error {
	field := func(name string) string { return strings.TrimSpace(r.PostForm.Get(name)) }
	agent, err := c.formAgent(r)
	if err != nil {
		return err
	}
	uses, err := strconv.ParseUint(field("uses"), 10, 32)
	if err != nil {
		return failure(http.StatusBadRequest, "Uses must be a whole number from 1 to %d.", kind.MaxStandingUses)
	}
	duration, err := time.ParseDuration(field("duration"))
	if err != nil {
		return failure(http.StatusBadRequest, "The duration %q is not like 30m or 8h.", field("duration"))
	}
	body := &kind.StandingBody{Agent: agent, Operation: field("operation"), Resource: field("resource"), Uses: uint32(uses), Duration: int64(duration)}
	if body.Equal, err = grantConditions("Required values", field("equal")); err != nil {
		return err
	}
	if body.AtMost, err = grantConditions("Upper limits", field("at_most")); err != nil {
		return err
	}
	if err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error { return state.CheckStanding(body) }); err != nil {
		return err
	}
	if _, err := c.commit(r, body); err != nil {
		return err
	}
	return c.done(r, r.Path("/controls"), "The standing grant was created.")
}

func grantConditions(label, text string) ([]byte, error) {
	if text == "" {
		return nil, nil
	}
	object, err := kind.CanonicalParameters([]byte(text))
	if err != nil {
		return nil, failure(http.StatusBadRequest, "%s: %v.", label, err)
	}
	return object, nil
}

func (c *Console) revokeStandingGrant(r *request) error {
	id, err := r.pathID()
	if err != nil {
		return err
	}
	if _, err := c.commit(r, &kind.RevokeStandingBody{Grant: id}); err != nil {
		return err
	}
	return c.done(r, r.Path("/controls"), "The standing grant was revoked.")
}
