package controller

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/creto-systems/creto/deploy/kubernetes/internal/creto"
)

const (
	// A command blocks if nobody reads its output. Discarding output costs a status update, because
	// the next offset must survive a restart, so small amounts are left on the node.
	discardAbove = 16 << 10
	logTail      = 1 << 10
)

// sandbox is a Sandbox that is being reconciled.
type sandbox struct {
	*editor
	allocation
	key key
}

func expired(t *metav1.Time) bool { return t != nil && !time.Now().Before(t.Time) }

// ended reports whether a Sandbox will not request or use a Creto sandbox any more.
func ended(o *object) bool {
	a, _ := allocationOf(o)
	return a.phase == phaseReleased || o.DeletionTimestamp != nil || expired(o.Spec.ShutdownTime)
}

func (c *controller) reconcileSandbox(ctx context.Context, k key) error {
	e := c.edit(k)
	if e == nil {
		return nil
	}
	a, err := allocationOf(e.object)
	if err != nil {
		return e.report(ctx, err)
	}
	s := &sandbox{e, a, k}
	if s.DeletionTimestamp != nil {
		if err := s.release(ctx); err != nil {
			return s.report(ctx, err)
		}
		s.object = s.saved.clone() // the object may be gone before its status could be written
		s.Finalizers = slices.DeleteFunc(s.Finalizers, func(name string) bool { return name == finalizer })
		return s.save(ctx)
	}

	s.setLabels(nil)
	if expired(s.Spec.ShutdownTime) {
		if err := s.release(ctx); err != nil {
			return s.report(ctx, err)
		}
		if err := s.report(ctx, refuse("SandboxExpired", "the Sandbox reached its shutdownTime")); err != nil || s.Spec.ShutdownPolicy != "Delete" {
			return err
		}
		return c.delete(ctx, sandboxes, s.object, metav1.DeletePropagationBackground)
	}
	if s.Spec.ShutdownTime != nil {
		c.queue.AddAfter(k, time.Until(s.Spec.ShutdownTime.Time))
	}
	if s.phase != phaseReleased && s.condition(conditionFinished) == nil {
		// The exit status is saved before the kill, which would lose it.
		if err := s.report(ctx, s.run(ctx)); err != nil || s.condition(conditionFinished) == nil {
			return err
		}
	}
	return errors.Join(s.release(ctx), s.save(ctx))
}

// run brings up the Creto sandbox and keeps it running.
func (s *sandbox) run(ctx context.Context) error {
	meta.RemoveStatusCondition(&s.Status.Conditions, conditionSuspended)
	if s.Spec.OperatingMode == "Suspended" {
		s.setCondition(conditionSuspended, metav1.ConditionFalse, "Unsupported", "Creto cannot suspend a sandbox; one that is running keeps running")
	}
	w, refused := s.c.translate(s.object)
	if refused != nil && !s.running() && s.phase != phaseRequested {
		return refused
	}
	token, err := s.c.agentToken(s.Namespace)
	if err != nil {
		return err
	}
	if !slices.Contains(s.Finalizers, finalizer) {
		s.Finalizers = append(s.Finalizers, finalizer)
	}
	if s.running() {
		err = s.renew(ctx, token)
	} else {
		err = s.allocate(ctx, token, w)
	}
	if err == nil && s.phase == phaseBound && refused == nil {
		err = s.start(ctx, token, w.command)
	}
	if err == nil && s.phase == phaseStarted {
		err = s.readOutput(ctx, token)
	}
	if err != nil {
		return err
	}
	s.c.queue.AddAfter(s.key, s.c.Poll)
	if refused == nil {
		s.setCondition(conditionReady, metav1.ConditionTrue, "DependenciesReady", fmt.Sprintf("Creto sandbox %d is running", s.id))
	}
	return refused
}

func (s *sandbox) allocate(ctx context.Context, token string, w *workload) error {
	if s.phase != phaseRequested {
		if why, known := (*s.c.waiting.Load())[w.template.Name]; !known || why != "" {
			s.c.queue.AddAfter(s.key, s.c.Poll)
			return refuse("DependenciesNotReady", "waiting for template %s%s", w.template.Name, prefixed(": ", why))
		}
	}
	select {
	case s.c.creations <- struct{}{}:
		defer func() { <-s.c.creations }()
	default:
		return errBusy
	}
	if s.phase != phaseRequested {
		s.template, s.attempt = w.template.Name, s.attempt+1
		s.setPhase(phaseRequested)
		if err := s.save(ctx); err != nil {
			return err
		}
	}
	return s.request(ctx, token)
}

func prefixed(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}

// renew extends the Creto sandbox, or notes that it has ended.
func (s *sandbox) renew(ctx context.Context, token string) error {
	current, err := s.get(ctx)
	if errors.Is(err, errForeign) {
		return s.finish("PodFailed", "%v", err)
	}
	if err != nil {
		return err
	}
	s.setLabels(current)
	if reason := current.Session.EndReason; reason != "" {
		return s.finish("PodFailed", "Creto sandbox %d ended: %s", s.id, reason)
	}
	if time.Until(time.Unix(0, current.Session.Expires)) < lease/2 {
		_, err = s.c.Creto.Extend(ctx, token, s.id, lease)
	}
	return err
}

func (s *sandbox) start(ctx context.Context, token string, command creto.Command) error {
	if len(command.Args) == 0 {
		s.setPhase(phaseIdle)
		return nil
	}
	err := s.c.Creto.Start(ctx, token, s.id, command)
	if e, ok := errors.AsType[*creto.Error](err); ok && (e.Status == http.StatusBadRequest || e.Status == http.StatusNotFound) {
		return s.finish("PodFailed", "the command did not start: %s", e.Detail)
	}
	if err == nil {
		s.setPhase(phaseStarted)
	}
	return err
}

// readOutput notes whether the command has ended, and discards its output.
func (s *sandbox) readOutput(ctx context.Context, token string) error {
	out, err := s.c.Creto.Read(ctx, token, s.id, mainProcess, s.offset)
	switch {
	case creto.Kind(err) == "no_process":
		return s.finish("PodFailed", "the command has ended, and its exit code is no longer known")
	case err != nil:
		return err
	case out.Exited && out.ExitCode == 0:
		return s.finish("PodSucceeded", "the command exited with code 0")
	case out.Exited:
		var tail []byte
		if c := s.Spec.PodTemplate.Spec.Containers; len(c) > 0 && c[0].TerminationMessagePolicy == "FallbackToLogsOnError" {
			tail = slices.Concat(out.Stdout, out.Stderr)
			tail = tail[max(0, len(tail)-logTail):]
		}
		return s.finish("PodFailed", "the command exited with code %d%s", out.ExitCode, prefixed(": ", string(tail)))
	case out.NextOffset > s.offset+discardAbove:
		s.offset = out.NextOffset - logTail
		s.setPhase(phaseStarted)
		s.c.queue.AddAfter(s.key, 100*time.Millisecond)
	}
	return nil
}

// finish sets the Finished condition, and returns the same reason for Ready.
func (s *sandbox) finish(reason, format string, args ...any) error {
	err := refuse(reason, format, args...)
	s.setCondition(conditionFinished, metav1.ConditionTrue, reason, err.Error())
	return err
}
