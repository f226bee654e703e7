package compat

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/test/cluster"
)

// useVoid has a policy change void a pending and an approved request of a run.
func useVoid(s *site) exports {
	holdCommand := func(program string) {
		writeText(s.t, s.path("soft.cedar"), fmt.Sprintf(`@id("deploy") @oversight("deploy") forbid (principal, action == Action::%q, resource)
			when { context has argv && context.argv.containsAny(["deploy", %q]) };`, kind.ActionCommand, program))
		s.run("authority", "policy publish --soft soft.cedar --chains chains.yaml")
	}
	writeText(s.t, s.path("chains.yaml"), "- {name: deploy, min_assurance: session, steps: [{groups: [leads], approve: 1, timeout: 1h}]}")
	holdCommand("release")
	run := s.host.startRun(s.dial(s.workloadToken()))
	for _, name := range []string{"PENDING", "APPROVED"} {
		action := &cretov1.ApprovalAction{Operation: kind.ActionCommand, Parameters: `{"argv": ["deploy"]}`, Erasable: true}
		r, err := cretov1.NewApprovalServiceClient(s.dial(s.host.token(run, true))).RequestApproval(s.t.Context(), &cretov1.RequestApprovalRequest{
			Tenant: s.host.tenant[:], Action: action, IdempotencyKey: rand.Text(),
		})
		check(s.t, err)
		s.vars[name] = fmt.Sprint(r.GetDetail().GetApproval().GetRequestId())
	}
	lee := s.person("lee")
	lee.SignIn()
	lee.ApproveWithSession(s.vars["APPROVED"])

	holdCommand("rollback")
	for _, request := range []string{"$PENDING", "$APPROVED"} {
		check(s.t, cluster.Eventually(s.t.Context(), 2*time.Minute, "the leader to void a request", func(context.Context) error {
			if text := s.run("authority", "approval show "+request+" -o json"); !isCancelled.MatchString(text) {
				return fmt.Errorf("got %s", text)
			}
			return nil
		}))
	}
	s.host.endRun(run)
	return exports{
		"void-pending.creto-approval":  "approval evidence $PENDING --out",
		"void-approved.creto-approval": "approval evidence $APPROVED --out",
		"void.creto-run":               fmt.Sprintf("sandbox evidence %d --run --out", run.Claim),
	}
}

var isCancelled = regexp.MustCompile(`"outcome": *"cancelled"`)
