package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// A step is one change of a plan.
type step struct {
	text string
	do   func(context.Context) error
}

type steps []step

func (s *steps) add(do func(context.Context) error, format string, args ...any) {
	*s = append(*s, step{fmt.Sprintf(format, args...), do})
}

func (s steps) texts() (texts []string) {
	for _, step := range s {
		texts = append(texts, step.text)
	}
	return texts
}

// ask lists changes, and returns nil if the user agrees to them.
func (c *cluster) ask(changes []string) error {
	if len(changes) == 0 {
		return nil
	}
	for _, change := range changes {
		c.Log("  %s", change)
	}
	return c.Confirm()
}

// confirm comes before every change. It asks only about those that the confirmed plan did not list,
// as when a host has failed since. Each line of that plan allows one change.
func (c *cluster) confirm(changes ...string) error {
	var unplanned []string
	for _, change := range changes {
		if i := slices.Index(c.planned, change); i >= 0 {
			c.planned = slices.Delete(c.planned, i, i+1)
		} else {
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
	if err := c.confirm(list.texts()...); err != nil {
		return err
	}
	for _, step := range list {
		if err := step.do(ctx); err != nil {
			what, _, _ := strings.Cut(step.text, ";")
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	return nil
}
