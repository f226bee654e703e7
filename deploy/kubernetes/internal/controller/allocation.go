package controller

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/creto-systems/creto/deploy/kubernetes/internal/creto"
)

// conditionAllocated records a Sandbox's allocation. Upstream's status has no other place for it,
// and an annotation could be edited or copied to another Sandbox.
const conditionAllocated = "Allocated"

// The phases of an allocation, which are the reasons of its condition.
const (
	phaseRequested = "Requested" // Creto may have received the request; only repeating it tells
	phaseRefused   = "Refused"   // the next attempt needs a new idempotency key
	phaseBound     = "Bound"
	phaseStarted   = "Started" // the container's command was started
	phaseIdle      = "NoCommand"
	phaseReleased  = "Released"
)

// lease is how long a sandbox runs without the controller. It is renewed when half has passed.
const lease = time.Hour

type allocation struct {
	phase    string // empty before the first request
	template string
	attempt  int
	id       uint64
	offset   uint64 // of the command's first output that was not discarded
}

const allocationFormat = "sandbox=%d template=%s attempt=%d offset=%d"

func allocationOf(o *object) (a allocation, err error) {
	if c := o.condition(conditionAllocated); c != nil {
		a.phase = c.Reason
		if _, err := fmt.Sscanf(c.Message, allocationFormat, &a.id, &a.template, &a.attempt, &a.offset); err != nil {
			return a, refuse("InvalidStatus", "the %s condition was changed; remove the finalizer and create the Sandbox again", conditionAllocated)
		}
	}
	return a, nil
}

func (a allocation) running() bool {
	return a.phase == phaseBound || a.phase == phaseStarted || a.phase == phaseIdle
}

func (s *sandbox) setPhase(phase string) {
	s.phase = phase
	value := metav1.ConditionFalse
	if s.running() {
		value = metav1.ConditionTrue
	}
	s.setCondition(conditionAllocated, value, phase, fmt.Sprintf(allocationFormat, s.id, s.template, s.attempt, s.offset))
}

// request sends the recorded request, and notes its outcome if that is certain.
func (s *sandbox) request(ctx context.Context, token string) error {
	created, err := s.c.Creto.Create(ctx, token, s.template, fmt.Sprintf("%s/%d", s.UID, s.attempt), lease)
	if creto.Refused(err) {
		s.setPhase(phaseRefused)
	}
	if err != nil {
		return err
	}
	s.id = created.ID
	s.setPhase(phaseBound)
	s.setLabels(created)
	return nil
}

// setLabels overwrites the labels that belong to the controller. current is nil if it is not known.
func (s *sandbox) setLabels(current *creto.Sandbox) {
	if s.Labels == nil {
		s.Labels = map[string]string{}
	}
	delete(s.Labels, labelWarmPool)
	delete(s.Labels, labelClaimUID)
	if owner := metav1.GetControllerOfNoCopy(s); owner != nil && owner.Kind == "SandboxClaim" {
		s.Labels[labelClaimUID] = string(owner.UID)
	}
	if s.id == 0 {
		delete(s.Labels, labelSandboxID)
		delete(s.Labels, labelLaunchType)
		return
	}
	s.Labels[labelSandboxID] = strconv.FormatUint(s.id, 10)
	if current != nil {
		s.Labels[labelLaunchType] = "cold"
		if current.Session.Warm {
			s.Labels[labelLaunchType] = "warm"
		}
	}
}

var errForeign = errors.New("the sandbox was created in another Creto tenant or cluster")

// get returns the Creto sandbox. If the controller was moved to another ledger, the recorded ID can
// be that of an unrelated one.
func (s *sandbox) get(ctx context.Context) (*creto.Sandbox, error) {
	token, err := s.c.adminToken() // a revoked agent's token reads nothing
	if err != nil {
		return nil, err
	}
	current, err := s.c.Creto.Get(ctx, token, s.id)
	if err == nil && current.Template != s.template {
		return nil, errForeign
	}
	return current, err
}

// release kills the Creto sandbox, if there is one.
func (s *sandbox) release(ctx context.Context) error {
	token, err := s.c.agentToken(s.Namespace)
	// Without a valid token the outcome of a request stays unknown. Its sandbox is never extended.
	if s.phase == phaseRequested && err == nil {
		if err := s.request(ctx, token); s.phase == phaseRequested && creto.Kind(err) != "unauthenticated" {
			return err
		}
	}
	if !s.running() {
		return nil
	}
	if _, err := s.get(ctx); errors.Is(err, errForeign) {
		s.setPhase(phaseReleased)
		return nil
	}
	if err == nil {
		_, err = s.c.Creto.Kill(ctx, token, s.id)
	}
	if err != nil {
		// Deleting a namespace also deletes its Secret, and an agent's token can be revoked.
		if token, err = s.c.adminToken(); err == nil {
			_, err = s.c.Creto.Kill(ctx, token, s.id)
		}
		if kind := creto.Kind(err); err != nil && kind != "closed" && kind != "no_sandbox" {
			return err
		}
	}
	s.setPhase(phaseReleased)
	return nil
}
