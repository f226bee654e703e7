package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/sandbox/runapi"
)

// Run serves until ctx ends and then stops in order, or returns the first error of any part, or ErrRestart. The order of stopping:
//
//  1. an inference gateway finishes and settles its calls, while the node is drained;
//  2. health says not serving, streams end, listeners stop accepting; calls under way have drainTimeout;
//  3. a leader hands the leadership over, so that writes go on elsewhere at once;
//  4. the edge, the publisher and the leader's duties end;
//  5. Close closes consensus, the local store, then the state store.
func (s *Server) Run(ctx context.Context) error {
	// Records are written to the end; after it nobody waits for a sink that hangs.
	logging, stopLogging := context.WithCancel(context.WithoutCancel(ctx))
	defer stopLogging()
	go s.sink.Run(logging)
	// Tasks outlive ctx by the time it takes to drain.
	tasks, stopTasks := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stopTasks(nil)
	g, gctx := errgroup.WithContext(tasks)
	task := func(name string, f func(context.Context) error) {
		g.Go(func() error {
			err := f(gctx)
			if err == nil || errors.Is(err, context.Canceled) && gctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("%s: %w", name, err)
		})
	}
	service := func(name string, f func(context.Context) error) { task(name, s.levelGate.delay(f)) }
	task("consensus", s.raft.Run)
	task("verification", s.pool.Run)
	task("edge", s.edge.Run)
	task("publisher", s.publish)
	if s.witness != nil {
		task("witnesses", s.witness.Run)
	}
	task("evidence", s.evidence)
	task("audit", s.audit.Run)
	task("audit lag", auditLimit{s}.watch)
	task("erasure", s.ledger.RunPurge)
	task("room of pruned leaves", s.ledger.RunReclaim)
	service("name index", s.names.Run)
	task("leader's duties", s.duties)
	service("retention", s.retention)
	service("survey of retention", s.watchRetention)
	service("saved work of runs", func(ctx context.Context) error {
		return s.runWork.Run(ctx, runapi.WorkIsErased(s.newApprovalService()))
	})
	service("cost rollups", s.prepareRollups)
	service("repricing", s.repriceBudgets)
	service("void approval requests", newVoidLeader(s).Run)
	service("change requests", s.commitChanges)
	task("certificates", s.renewal)
	task("log keys", s.logKeys.Run)
	task("node key", s.watchNodeKey)
	task("vault tokens", func(ctx context.Context) error { return renewVaultTokens(ctx, s.identity.KEKs, s.log) })
	task("key-encryption keys", func(ctx context.Context) error { return s.keys.Watch(ctx, s.ledger, s.log) })
	task("api certificate", s.watchAPICertificate)
	task("reload", gatewayHost{s}.runReloads)
	task("served upstreams", upstreamHost{s}.follow)
	service("copies of upstreams", upstreamHost{s}.fetchCopies)
	service("record of upstreams", upstreamHost{s}.record)
	task("anchors", s.anchors.Run)
	task("consensus time", func(ctx context.Context) error {
		s.raft.ServeReadIndexes(ctx, s.syncTime)
		return s.time.Run(ctx, s.raft)
	})
	task("peers' certificates", s.standing.run)
	task("readiness", s.readiness)
	task("scrub of state", s.scrub)
	task("transfer of state", s.transfers)
	task("copies of state", s.pins.Run)
	task("confirmation of state", s.prove)
	service("notifications", s.runOutbox)
	service("expiring access", func(ctx context.Context) error { return watchExpiry(ctx, s) })
	service("mailbox watcher", s.messages.Run)
	if s.archiver != nil {
		service("archive", s.archiver.Run)
	}
	if w := s.remoteBackups.writer; w != nil {
		task("remote backups", w.Run)
	}
	if s.disk.backups != nil {
		task("backups", s.disk.backups.Run)
	}
	for _, b := range s.stripe {
		service("billing through stripe", b.courier.Run)
	}
	if s.api != nil {
		service("identity providers", func(ctx context.Context) error {
			return s.api.providers.watch(ctx, s.cfg.Alerts.After, alertHost{s}.survey)
		})
	}
	task("disk growth", func(ctx context.Context) error {
		return s.disk.growth.Run(ctx, func() uint64 { return s.raft.State().DiskFree }, s.log)
	})
	task("disk of the gateway", gatewayHost{s}.watchDisk)
	task("removal", removals{s}.watch)
	s.serve(task)
	if len(s.raft.State().Servers) == 1 {
		s.raft.Campaign() // there is no leader to wait for
	}
	g.Go(func() error {
		var err error
		select {
		case <-ctx.Done():
			mcpHost{s}.stop()
			if s.opt.Inference != nil {
				s.drains.Begin() // load balancers and clients move to other nodes meanwhile
				<-s.opt.Inference.Done()
			}
			s.drain()
			s.handOver(gctx)
		case <-gctx.Done():
			s.stopServers()
		case e := <-s.fatal:
			err = e
			s.stopServers()
		case <-s.restart:
			err = ErrRestart
			s.drain()
			s.handOver(gctx)
		}
		stopTasks(nil)
		return err
	})
	err := g.Wait()
	if consensus.OutOfSpace(err) {
		s.raft.ReleaseBallast()
	}
	// Its own word may have come later than the end of its task.
	if stop, ok := errors.AsType[*consensus.StopError](err); ok {
		if _, told := errors.AsType[*ExitError](err); !told {
			err = cmp.Or(s.cause.Load(), &ExitError{Code: stop.Code, Err: err})
		}
	}
	return err
}

// drain stops accepting and lets calls under way finish.
func (s *Server) drain() {
	s.stop()
	done := make(chan struct{})
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
		defer cancel()
		if s.api != nil {
			s.api.stop(ctx)
		}
		s.channels.Drain(ctx)
		s.grpc.GracefulStop()
		if s.local != nil {
			s.local.GracefulStop()
		}
		close(done)
	}()
	timer := time.NewTimer(drainTimeout)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	}
	s.stopServers()
	<-done
}

// stop says that this node is stopping.
func (s *Server) stop() {
	s.stopOnce.Do(func() {
		s.serving.Store(false)
		s.health.Shutdown()
		close(s.stopping)
	})
}

func (s *Server) stopServers() {
	s.stop()
	s.grpc.Stop()
	if s.local != nil {
		s.local.Stop()
	}
	if s.api != nil {
		s.api.close()
	}
	for _, h := range []*http.Server{s.read, s.metricsS, s.probes.server} {
		if h != nil {
			_ = h.Close() // listeners that are closed already say so
		}
	}
}

// handOver lets another node lead before this one goes.
func (s *Server) handOver(ctx context.Context) {
	if !s.raft.Leading() || len(s.raft.State().Servers) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handTimeout)
	defer cancel()
	if err := s.raft.Resign(ctx); err != nil {
		s.log.Info("leadership was not handed over", "err", err)
	}
}

// Close releases stores and listeners. Run, if it was called, has returned. It may be called more than once.
func (s *Server) Close() error {
	s.closed.Do(func() {
		var errs []error
		if s.raft != nil {
			errs = append(errs, s.raft.Close())
		}
		if s.conns != nil {
			errs = append(errs, s.conns.close())
		}
		// Servers that have never served have their workers still.
		for _, g := range []*grpc.Server{s.grpc, s.local} {
			if g != nil {
				g.Stop()
			}
		}
		if s.api != nil {
			s.api.close()
			errs = append(errs, s.api.conn.Close())
		}
		if s.publisher != nil {
			errs = append(errs, s.publisher.Close())
		}
		if s.ledger != nil {
			if s.views != nil {
				s.views.close()
			}
			// What is not flushed is replayed from the Raft log; flushing makes the next start short.
			if err := s.ledger.Sync(); err != nil && !errors.Is(err, ledger.ErrClosed) {
				errs = append(errs, err)
			}
			errs = append(errs, s.ledger.Close())
		}
		for _, l := range []net.Listener{s.listeners.Peer, s.listeners.GRPC, s.listeners.Read, s.listeners.API, s.listeners.Metrics, s.probes.listener, s.admin} {
			if l != nil {
				if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
					errs = append(errs, err)
				}
			}
		}
		if s.metrics != nil {
			s.metrics.unregister()
		}
		if err := errors.Join(errs...); err != nil {
			s.closeErr = fmt.Errorf("close node: %w", err)
		}
		s.sink.Flush()
	})
	return s.closeErr
}
