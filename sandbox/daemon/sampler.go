package daemon

import (
	"cmp"
	"context"
	"time"

	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// samplesPerLease is how many samples a sandbox has in one lease, at least.
const samplesPerLease = 6

// sampleSoon asks for a sample before it is due. It does not block.
func (s *session) sampleSoon() {
	select {
	case s.flush <- struct{}{}:
	default:
	}
}

// recordCommand adds a command's digest to the next sample. The process ID is the salt: clients
// choose it at random, and the log does not have it.
func (s *session) recordCommand(id string, args []string) {
	digest := kind.CommandDigest(append([]string{id}, args...))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.commands = append(s.commands, digest); len(s.commands) >= kind.MaxCommands {
		s.sampleSoon()
	}
}

// commitSamples commits one sample at a time, and returns nil after the final one.
func (s *session) commitSamples(ctx context.Context) error {
	lease := s.node.Config.Lease
	due := time.NewTicker(lease / samplesPerLease)
	defer due.Stop()
	for sequence := uint64(1); ; sequence++ {
		select {
		case <-due.C:
		case <-s.flush:
		case <-s.destroyed:
		}
		sample, sent := s.takeSample(sequence), time.Now()
		if err := s.node.commit(ctx, kind.Sample, s.Account, sample); err != nil || sample.End != "" {
			return err
		}
		// The ledger's lease starts at the commit, so the node's always ends first.
		if s.alive.Err() == nil {
			s.lease.Reset(lease - time.Since(sent))
		}
		s.egress.Committed(sample.Used.Egress)
	}
}

// awaitEnd returns the end of a sandbox once that is destroyed. It returns nil at once while the sandbox
// runs or saves its work, which can outlast the lease unless the samples go on.
func (s *session) awaitEnd() *ending {
	end := s.ending()
	if isSaving := s.work != nil && !isClosed(s.work.ended); end == nil || isSaving {
		return nil
	}
	<-s.destroyed
	return end
}

func (s *session) takeSample(sequence uint64) *kind.SampleBody {
	end := s.awaitEnd()
	if end == nil {
		s.observe()
	}
	sample := &kind.SampleBody{Claim: s.Claim, Sequence: sequence}
	var sent uint64
	sample.Flows, sample.Omitted, sent = s.egress.Take()
	sample.Transfers = s.transfers.take()

	s.mu.Lock()
	defer s.mu.Unlock()
	sample.Used = s.meter.take()
	sample.Used.Egress = sent
	n := min(len(s.commands), kind.MaxCommands)
	sample.Commands, s.commands = s.commands[:n:n], s.commands[n:]
	switch {
	case len(s.commands) > 0:
		s.sampleSoon()
	case end != nil:
		message := cmp.Or(end.detail, s.lastExit())
		if s.work != nil && s.work.unsaved.Load() {
			message = runspec.Unsaved + "; " + message
		}
		if s.failure != "" {
			message = s.failure + "; " + message
		}
		sample.End, sample.Message = end.reason, printable(message, kind.MaxMessage)
	}
	return sample
}

// lastCommand returns a run's last command before FinishRun, or nil. Later ones only save its work.
func (s *session) lastCommand() *process {
	if p := s.program.Load(); p != nil {
		return p
	}
	if started := s.processes.started(); len(started) > 0 {
		return started[len(started)-1]
	}
	return nil
}

// lastExit says how a run's last command ended, and is empty for other sandboxes.
func (s *session) lastExit() string {
	last := s.lastCommand()
	if s.actions == nil || last == nil {
		return ""
	}
	if code := last.describe().GetExitCode(); code >= 0 {
		return runspec.ExitMessage(code)
	}
	return "the last command had not finished"
}

// commitUnmeasured ends a sandbox for which the node has no usage to report.
func (s *session) commitUnmeasured(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	end := s.ending()
	sample := &kind.SampleBody{Claim: s.Claim, End: end.reason, Message: printable(end.detail, kind.MaxMessage)}
	if err := s.node.commit(ctx, kind.Sample, s.Account, sample); err != nil && ctx.Err() == nil {
		s.log.Warn("end not recorded", "err", err)
	}
}
