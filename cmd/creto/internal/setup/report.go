package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/lib/ctxtime"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// gatewayTimeout is how long a gateway may take to start after its node or its tenant.
const gatewayTimeout = 20 * time.Second

func (s *Setup) reportArchive(st *cretov1.ArchiveStatus, o *outcome) {
	switch {
	case st.GetMissingObjects() > 0:
		s.Print("Objects missing from the archive: %d. See `creto doctor`.", st.GetMissingObjects())
	case st.GetError() != "":
		s.Print("The archive fails: %s", st.GetError())
	default:
		return
	}
	o.incomplete = true
}

// report says how the hosts differ from the file. It fails if one that should serve calls does not.
func (s *Setup) report(ctx context.Context, probes []probe, m *membership, o *outcome) error {
	if err := s.awaitGateways(ctx, probes, o); err != nil {
		return err
	}
	stale, err := s.updateNodes(probes)
	if err != nil {
		return err
	}
	var silent []int
	var copies []string
	down := o.sandboxesDown
	for i, p := range probes {
		host := s.File.Hosts[i]
		if p.silent() {
			silent = append(silent, i)
		} else if exists(s.firstStart(i)) { // it runs from a copy
			copies = append(copies, s.Quote(s.nodeDir(i)))
		}
		switch problem := p.gatewayProblem(); {
		case slices.Contains(m.added, i):
		case p.silent():
			down = append(down, host)
			s.Log("%s does not answer: %s", host, status.Convert(p.err).Message())
		case problem != "":
			down = append(down, host)
			s.Log("%s serves no calls: %s", host, problem)
		case slices.ContainsFunc(p.status.GetGateways(), lacksPrices):
			o.incomplete = true
			s.Log("The gateway on %s has no prices yet.", host)
		case !p.reportsGateways():
			s.Log("The gateways on %s were not checked, because it runs an older version.", host)
		}
	}
	if len(copies) > 0 {
		s.Log("The hosts have their nodes' keys. Delete the unencrypted copies here: rm -r %s", strings.Join(copies, " "))
	}
	for _, member := range m.leaving {
		s.Log("The node at %s stays a voter until its replacement runs.", member.GetRaftAddr())
	}
	if len(silent) > 0 && !s.SSH {
		s.printStart(silent)
	}
	if len(silent) > len(m.added) {
		s.Print("If a host is lost, write another in its place in `hosts`. If only its disk is, run setup with --replace HOST.")
	}
	if o.changes == 0 && !o.incomplete && !o.sandboxesWait && !stale && len(down) == 0 && len(m.leaving) == 0 {
		s.explainMatch(o.kept)
	}
	s.printURLs()
	if len(down) > 0 {
		return fmt.Errorf("%w: %s", ErrHostDown, strings.Join(down, ", "))
	}
	return nil
}

func (s *Setup) explainMatch(kept int) {
	if kept == 0 {
		s.Log("Nothing to do: the cluster matches %s.", s.File.Path)
		return
	}
	s.Log("Nothing to do. The cluster differs from %s in the changes above, which setup keeps.", s.File.Path)
}

// awaitGateways gives the gateways of the running nodes time to start, and updates their probes.
func (s *Setup) awaitGateways(ctx context.Context, probes []probe, o *outcome) error {
	for i, start := 0, time.Now(); i < len(probes) && time.Since(start) < gatewayTimeout; {
		if p := probes[i]; p.gatewayProblem() == "" && (o.incomplete || !slices.ContainsFunc(p.status.GetGateways(), lacksPrices)) {
			i++
			continue
		}
		if err := ctxtime.Sleep(ctx, 250*time.Millisecond); err != nil {
			return err
		}
		probes[i] = s.probeAll(ctx, probes[i].addr)[0]
	}
	return nil
}
