package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

// comparePinned reports the added latency when no node shares a core with a gateway, as on separate
// hosts. The caller and the provider share the gateway's cores, because one call runs at a time.
func (c *comparison) comparePinned(ctx context.Context, load callLoad, litellm *endpoint) (err error) {
	all, err := parseCores(field("/proc/self/status", "Cpus_allowed_list"))
	if err != nil {
		return err
	}
	if len(all) < 2 {
		fmt.Fprintf(c.out, "  %s, separate cores: skipped, because it needs two cores\n", load.name)
		return nil
	}
	front := slices.Concat([]int{os.Getpid()}, litellm.pids, c.commit.pids, c.ahead.pids)
	nodes := []int{c.commit.ledgerPID, c.ahead.ledgerPID}
	defer func() { err = errors.Join(err, pin(ctx, all, slices.Concat(front, nodes))) }()
	if err := errors.Join(pin(ctx, all[:len(all)/2], front), pin(ctx, all[len(all)/2:], nodes)); err != nil {
		return err
	}
	rounds, err := c.takeTurns(ctx, load, litellm, c.commit.endpoint, c.ahead.endpoint)
	if err != nil {
		return err
	}
	for _, g := range c.gateways() {
		for _, p := range []float64{0.5, 0.99} {
			name := fmt.Sprintf("%s, %s, separate cores, added p%.0f / LiteLLM", load.name, g.name, 100*p)
			c.add(ratioFigure(name, "ms", rounds.added(g.endpoint, c.direct, p), rounds.added(litellm, c.direct, p)))
		}
	}
	return nil
}

// parseCores expands a list such as "0-2,5".
func parseCores(list string) (cores []string, err error) {
	for span := range strings.SplitSeq(list, ",") {
		ends := strings.Split(span, "-")
		first, firstErr := strconv.Atoi(ends[0])
		last, lastErr := strconv.Atoi(ends[len(ends)-1])
		if err := errors.Join(firstErr, lastErr); err != nil {
			return nil, fmt.Errorf("read the list of cores %q: %w", list, err)
		}
		for core := first; core <= last; core++ {
			cores = append(cores, strconv.Itoa(core))
		}
	}
	return cores, nil
}

// pin restricts all threads of some processes to cores. New threads inherit that.
func pin(ctx context.Context, cores []string, pids []int) error {
	for _, pid := range pids {
		cmd := exec.CommandContext(ctx, "taskset", "--all-tasks", "--pid", "--cpu-list", strings.Join(cores, ","), strconv.Itoa(pid))
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("pin process %d: %w\n%s", pid, err, out)
		}
	}
	return nil
}
