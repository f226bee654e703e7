package setup

import (
	"context"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/setup/consent"
)

// A step is one change of a plan.
type step struct {
	consent.Change
	do func(context.Context) error
}

type steps []step

func (s *steps) add(id consent.ID, do func(context.Context) error, format string, args ...any) {
	*s = append(*s, step{id.Describe(format, args...), do})
}

func (s steps) changes() (changes []consent.Change) {
	for _, step := range s {
		changes = append(changes, step.Change)
	}
	return changes
}

// ask lists changes, and returns nil if the user agrees to them.
func (c *cluster) ask(changes []consent.Change) error {
	if len(changes) == 0 {
		return nil
	}
	for _, change := range changes {
		c.Log("  %s", change.Text)
	}
	return c.Confirm()
}

// confirm comes before every change. It asks only about those that the confirmed plan did not list,
// as when a host has failed since, or listed with a milder effect. Each line of that plan allows one change.
func (c *cluster) confirm(changes ...consent.Change) error {
	var unplanned []consent.Change
	for _, change := range changes {
		if !c.planned.Use(change.ID) {
			unplanned = append(unplanned, change)
		}
	}
	if err := c.ask(unplanned); err != nil {
		return err
	}
	if len(changes) > 0 && c.beforeChange != nil {
		if err := c.beforeChange(); err != nil {
			return err
		}
	}
	c.changes += len(changes)
	return nil
}

// take confirms steps, and takes them in order.
func (c *cluster) take(ctx context.Context, list steps) error {
	if err := c.confirm(list.changes()...); err != nil {
		return err
	}
	for _, step := range list {
		if err := step.do(ctx); err != nil {
			what, _, _ := strings.Cut(step.Text, ";")
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	return nil
}
