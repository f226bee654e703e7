package backups

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
)

// keyObject is a keyring, or a log object, whose commands have record keys too.
type keyObject struct {
	name     string
	at       time.Time // of a log object, before its first command
	lifetime time.Duration
	log      *logRange // nil for a keyring
}

// expireKeyrings deletes the ledger's keyrings and log objects by the erasure deadline, including
// other nodes', even if no newer backup has succeeded. It runs apart from the schedule, so that a slow
// backup cannot delay it.
func (r *Remote) expireKeyrings(ctx context.Context) {
	e := keyExpiry{Remote: r}
	for ; ctx.Err() == nil; _ = ctxtime.Sleep(ctx, checkInterval) {
		err := e.deleteExpired(ctx)
		if err != nil && ctx.Err() == nil {
			err = fmt.Errorf("delete expired keyrings: %w", err)
			r.cfg.Logger.ErrorContext(ctx, "remote keyrings may outlive the erasure deadline", "err", err)
		}
		r.update(func(*RemoteStatus) { r.expiryErr = err })
	}
}

// keyExpiry lists the objects only hourly, because each lives for at least a day.
type keyExpiry struct {
	*Remote
	objects []keyObject // newest first
	listed  time.Time
}

func (e *keyExpiry) deleteExpired(ctx context.Context) (failed error) {
	ledger, err := e.cfg.Cluster.Ledger(ctx)
	if err != nil {
		return err
	}
	if time.Since(e.listed) >= relistInterval {
		if err := e.listVersions(ctx, ledgerDir(ledger.ID)); err != nil {
			return err
		}
	}
	// An erasure keeps the deadline of the terms at its time, so keys live no longer than the
	// shortest terms since they were written.
	lifetime, overdue, now := ledger.KeyringLifetime, 0, expiryTime(e.cfg.Cluster)
	if errors.Is(e.Superseded(), ErrReplaced) { // only the terms in the names apply to the restored cluster
		lifetime = math.MaxInt64
	}
	var kept []keyObject
	for _, o := range e.objects {
		lifetime = min(lifetime, o.lifetime)
		o.lifetime = lifetime
		// The age of an object that is dated in the future is unknown.
		age := time.Since(o.at)
		if now.Sub(o.at) < lifetime-expiryMargin && age > -expiryMargin {
			kept = append(kept, o)
		} else if err := e.deleteKeys(ctx, o); err != nil {
			if kept, failed = append(kept, o), err; age > lifetime {
				overdue++
			}
		}
	}
	e.objects = kept
	e.update(func(st *RemoteStatus) { st.OverdueKeyrings = overdue })
	return failed
}

func (e *keyExpiry) listVersions(ctx context.Context, dir string) error {
	versions, err := e.cfg.Bucket.ListVersions(ctx, dir+keyringDir)
	if err != nil {
		return err
	}
	var keyrings, commands []keyObject
	for _, b := range catalog(dir, versions) {
		keyrings = append(keyrings, keyObject{name: b.keyring(), at: b.at, lifetime: b.lifetime})
	}
	for _, s := range logCatalog(dir, versions) {
		commands = append(commands, keyObject{s.name(), s.start, s.lifetime, &s})
	}
	slices.SortStableFunc(commands, func(a, b keyObject) int { return b.at.Compare(a.at) })
	// Keyrings keep the order of their numbers, whatever the leaders' clocks said.
	e.objects, e.listed = nil, time.Now()
	for len(keyrings)+len(commands) > 0 {
		if len(commands) == 0 || len(keyrings) > 0 && keyrings[0].at.After(commands[0].at) {
			e.objects, keyrings = append(e.objects, keyrings[0]), keyrings[1:]
		} else {
			e.objects, commands = append(e.objects, commands[0]), commands[1:]
		}
	}
	return nil
}

func (e *keyExpiry) deleteKeys(ctx context.Context, o keyObject) error {
	if err := e.cfg.Bucket.Delete(ctx, o.name); err != nil {
		return err
	}
	if o.log != nil {
		e.log.lister.forget(*o.log)
	} else {
		e.log.lister.reset()
	}
	return nil
}
