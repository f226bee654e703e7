package backups

import (
	"crypto/sha256"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/nhi/registry"
)

var newest time.Time

func TestLogContinuesAcrossLeaders(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		c.start()
		c.minute("ada")
		c.register("bob")
		c.change(func() { c.signer = c.f.Voters[1] })
		r := c.start()
		last := c.minute("cleo")
		advance(30 * time.Second)
		if st := r.Status(); st.Err != nil || st.Every != LogInterval || time.Since(st.Last) != 30*time.Second {
			t.Errorf("got %+v, want a loss of 30 seconds", st)
		}
		advance(10 * time.Minute)
		if all, logs := c.objects(); len(all) != 1 || len(logs) != 4 {
			t.Errorf("got %d bases and %d log objects, want 1 and 4", len(all), len(logs))
		}
		if got := c.wantRestore(newest, last, ""); got.Commands != 3 || got.Unconfirmed || got.Erasures != "" {
			t.Errorf("got %+v, want three commands and no warning", got.Replayed)
		}
		c.trust.Receipts = c.trust.Receipts[:1]
		if !c.wantRestore(newest, last, "").Unconfirmed {
			t.Error("got a confirmed restore, although the trust file lacks the last signer")
		}
	})
}

func TestRestoreNeverSkipsAnObject(t *testing.T) {
	for want, fault := range map[string]func(c *liveCluster, file string){
		"is missing": (*liveCluster).lose,
		"damaged":    (*liveCluster).damage,
		"does not match its name": func(c *liveCluster, file string) {
			orPanic(0, os.Rename(c.logTo(c.f.Log.AppliedIndex()), file))
		},
	} {
		live(t, func(t *testing.T, c *liveCluster) {
			c.start()
			erased, erasedInGap := c.register("ada"), c.register("bob")
			before := c.minute("cleo")
			c.erase(erasedInGap)
			broken := c.minute("dan")
			c.erase(erased)
			c.minute("eve")
			c.minute("fay")
			c.stop()
			fault(c, c.logTo(broken))
			got := c.wantRestore(newest, before, want)
			got.wantReadable(t, map[uint64]bool{erased: false, erasedInGap: true})
			if want := "erased after 2026-01-01 00:01:01 UTC can be back"; !strings.Contains(got.Erasures, want) {
				t.Errorf("got %q, want %q", got.Erasures, want)
			}
		})
	}
}

func TestRestoreRefusesOtherSignersAndOtherCommands(t *testing.T) {
	for want, fault := range map[string]func(c *liveCluster){
		"no voter":          func(c *liveCluster) { c.signer = ledgertest.NewIdentity(c.t, "stranger", registry.Node) },
		"to its state hash": func(c *liveCluster) { c.f.Entries[len(c.f.Entries)-2].Data = c.f.Entries[0].Data },
	} {
		live(t, func(t *testing.T, c *liveCluster) {
			c.start()
			before := c.minute("ada")
			c.register("bob")
			c.register("cleo")
			c.change(func() { fault(c) })
			advance(LogInterval)
			c.stop()
			c.wantRestore(newest, before, want)
		})
	}
}

func TestUnreachableBucketIsNoLoss(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		c.start()
		file := c.logTo(c.minute("ada"))
		c.stop()
		d := orPanic(fetchNewest(t.Context(), c, FetchConfig{Ledger: c.f.LedgerID, Dir: t.TempDir()}))
		c.lose(file)
		orPanic(0, os.Mkdir(file, 0o700)) // it exists, and cannot be read
		if got, err := d.Replay(t.Context(), smallStore, c.trust); err == nil {
			t.Errorf("got %+v, want an error", got)
		}
	})
}

func TestRestoreUntil(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		r := c.start()
		kept, erasedInGap, erasedLast := c.register("ada"), c.register("bob"), c.register("cleo")
		wanted := c.minute("dan")
		until := time.Now().Add(30 * time.Second)
		c.minute("eve")
		c.erase(erasedInGap)
		gap := c.minute("fay")
		_, _, err := r.Write(t.Context())
		orPanic(0, err)
		c.erase(erasedLast)
		c.minute("gus")
		c.stop()
		c.lose(c.logTo(gap))
		got := c.wantRestore(until, wanted, "")
		got.wantReadable(t, map[uint64]bool{kept: true, erasedInGap: false, erasedLast: false})
		if want := "erased after " + formatTime(time.Now()); !strings.Contains(got.Erasures, want) {
			t.Errorf("got %q, want %q", got.Erasures, want)
		}
		all, logs := c.objects()
		for _, s := range logs {
			c.lose(c.file(s.name()))
		}
		c.wantRestore(until, all[1].index, "is missing")
		if _, err := c.tryRestore(ledgertest.Start); !errors.Is(err, ErrNoBackup) {
			t.Errorf("got %v, want ErrNoBackup", err)
		}
	})
}

func TestRestoreRepeatsTheErasureOfATenant(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		c.start()
		leaf := c.register("ada")
		wanted, until := c.minute("bob"), time.Now()
		c.change(func() {
			c.f.Accepted(c.f.Submit(c.f.Event(c.f.Authority, ledger.KindEraseTenant, &ledger.EraseTenantBody{Tenant: c.f.Tenant}))...)
		})
		advance(LogInterval)
		c.wantRestore(until, wanted, "").wantReadable(t, map[uint64]bool{leaf: false})
	})
}

// These commands read rows that an ordinary restore changes or lacks.
func TestReplayOfRotationErasureAndSkip(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		kept, erased := c.register("ada"), c.register("bob")
		c.erase(erased)
		c.start()
		c.change(func() {
			f, next := c.f, testKEK("second")
			job := f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: ledgertest.ID("bob")}))...)
			f.Apply(&ledger.Command{Type: ledger.CommandErase, Tenant: f.Tenant, Job: job.Index})
			f.Accepted(f.Submit(f.SystemEvent(f.Admin, ledger.KindKEKRotate, &ledger.KEKBody{KEK: next.ID()}))...)
			snap := orPanic(f.Log.Read())
			step := orPanic(snap.RewrapStep(orPanic(keyring.New(nil, testKEK("first"), next))))
			orPanic(0, snap.Close())
			f.Apply(step)

			poison := []byte("no command")
			snap = orPanic(f.Log.Read())
			order := f.Encode(&ledger.Skip{V: 1, LedgerID: f.LedgerID, Index: snap.Index() + 1, Term: f.Term, Command: sha256.Sum256(poison), Prior: snap.StateHash()})
			orPanic(0, snap.Close())
			signature := orPanic(ledger.SignSkip(f.Admin.Key, f.Admin.ID, order))
			c.skips = [][]byte{f.Encode(&ledger.SignedSkip{Statement: order, Signatures: []ledger.AdminSignature{signature}})}
			cfg := smallStore(t.TempDir())
			cfg.Skips = c.skips
			f.Log = f.Open(cfg)
			orPanic(f.Log.Apply(f.Entries))
			orPanic(f.TryApplyRaw(poison))
		})
		c.wantRestore(newest, c.minute("cleo"), "").wantReadable(t, map[uint64]bool{kept: true, erased: false})
	})
}

func TestGapStartsABase(t *testing.T) {
	noticed := map[string]time.Duration{"lost object": relistInterval, "damaged object": day, "damaged newest object": day}
	for name, fault := range map[string]func(c *liveCluster){
		"truncated Raft log": func(c *liveCluster) {
			c.register("bob")
			c.change(func() { c.retained = c.f.Log.AppliedIndex() + 1 })
		},
		"lost object": func(c *liveCluster) {
			first := c.f.Log.AppliedIndex()
			c.minute("bob")
			c.lose(c.logTo(first))
		},
		"damaged object": func(c *liveCluster) {
			first := c.f.Log.AppliedIndex()
			c.minute("bob")
			c.damage(c.logTo(first))
		},
		"damaged newest object": func(c *liveCluster) { c.damage(c.logTo(c.f.Log.AppliedIndex())) },
	} {
		live(t, func(t *testing.T, c *liveCluster) {
			r := c.start()
			c.minute("ada")
			fault(c)
			advance(noticed[name])
			c.minute("cleo")
			last := c.minute("dan")
			if all, _ := c.objects(); len(all) != 2 || r.Status().Last != time.Now() {
				t.Errorf("%s: got %d bases and %+v, want two bases and no loss", name, len(all), r.Status())
			}
			if got := r.Status().DamagedLogs; (len(got) == 1) != strings.HasPrefix(name, "damaged") {
				t.Errorf("%s: got the damaged objects %q", name, got)
			}
			c.wantRestore(newest, last, "")
		})
	}
}

func TestLogCatchesUpAfterAnOutage(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		r := c.start()
		c.change(func() { c.listing = func() error { return errors.New("unreachable") } })
		c.minute("ada")
		last := c.minute("bob")
		if st := r.Status(); st.Err == nil || time.Since(st.Last) != 2*time.Minute || r.Superseded() != nil {
			t.Errorf("got %+v, want an error and a loss of two minutes", st)
		}
		c.change(func() { c.listing = nil })
		advance(maxLogRetry)
		c.wantRestore(newest, last, "")
	})
}

func TestRestoreFallsBackToAnEarlierBase(t *testing.T) {
	for _, fault := range []func(c *liveCluster, e entry){
		func(c *liveCluster, e entry) { c.damage(c.file(e.state())) },
		func(c *liveCluster, e entry) { c.lose(c.file(e.keyring())) },
	} {
		live(t, func(t *testing.T, c *liveCluster) {
			r := c.start()
			first := c.minute("ada")
			last := c.minute("bob")
			_, _, err := r.Write(t.Context())
			orPanic(0, err)
			c.stop()
			all, _ := c.objects()
			fault(c, all[0])
			if got := c.wantRestore(newest, last, ""); len(got.warnings) != 1 {
				t.Errorf("got the warnings %q, want one", got.warnings)
			}
			c.lose(c.logTo(last))
			c.wantRestore(newest, first, "is missing")
		})
	}
}

func TestRestoreReportsALaterClusterWithoutABase(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		c.start()
		before := c.minute("ada")
		c.stop()
		c.restore = "0a1b"
		c.start()
		c.minute("bob")
		c.stop()
		all, _ := c.objects()
		c.lose(c.file(all[0].state()))
		c.wantRestore(newest, before, "has a log, but no base")
	})
}

func TestRollback(t *testing.T) {
	for name, diverge := range map[string]func(c *liveCluster){
		"behind":            func(*liveCluster) {},
		"at the same index": func(c *liveCluster) { c.register("x"); c.change(func() { c.f.Seal() }) },
		"ahead, unsealed":   func(c *liveCluster) { c.register("x"); c.register("y"); c.register("z") },
		"ahead, truncated": func(c *liveCluster) {
			c.register("x")
			c.change(func() { c.f.Seal() })
			c.register("y")
			c.retained = 1 << 20
		},
	} {
		t.Run(name, func(t *testing.T) {
			live(t, func(t *testing.T, c *liveCluster) {
				c.start()
				snapshot := c.minute("ada")
				c.register("bob")
				c.change(func() { c.f.Seal() })
				advance(LogInterval)
				c.stop()
				all, logs := c.objects()
				c.rollBack(snapshot)
				diverge(c)
				r := c.start()
				if _, _, err := r.Write(t.Context()); !errors.Is(err, ErrRolledBack) {
					t.Errorf("got %v, want no backup", err)
				}
				c.change(func() { c.listing = func() error { return errors.New("unreachable") } })
				c.minute("cleo")
				if err := r.Status().Err; !errors.Is(r.Superseded(), ErrRolledBack) || !strings.HasPrefix(err.Error(), ErrRolledBack.Error()) {
					t.Errorf("got %v and the status %v, want a rollback", r.Superseded(), err)
				}
				if allNow, logsNow := c.objects(); !slices.Equal(all, allNow) || !slices.Equal(logs, logsNow) {
					t.Errorf("got %v and %v, want the bucket unchanged", allNow, logsNow)
				}

				c.change(func() { c.listing, c.restore, c.restored = nil, "0a1b", time.Now() }) // by a restore or a recovery
				r = c.start()
				if err := errors.Join(r.Superseded(), r.Status().Err); err != nil {
					t.Errorf("got %v after a restore, want backups", err)
				}
			})
		})
	}
}

func TestRollbackWithinOneSeal(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		c.start()
		head := c.minute("ada")
		c.stop()
		c.rollBack(head - 1)
		c.register("x")
		c.register("y")
		r := c.start()
		if !errors.Is(r.Superseded(), ErrRolledBack) {
			t.Fatalf("got %v, want a rollback", r.Superseded())
		}
		c.change(func() { c.retained = head + 1 })
		advance(LogInterval)
		if r.Superseded() == nil {
			t.Error("the truncation of the Raft log has ended the alarm")
		}
		c.lose(c.logTo(head))
		advance(maxLogRetry)
		if err := r.Superseded(); err != nil {
			t.Errorf("got %v without the object, want no alarm", err)
		}
	})
}

func TestNoFalseRollback(t *testing.T) {
	for name, fault := range map[string]func(c *liveCluster){
		// While the list is slow, another leader commits and uploads more.
		"deposed leader": func(c *liveCluster) {
			other := newLogWriter(RemoteConfig{Bucket: c.Bucket, Cluster: c, Log: c}, func() {})
			c.listing = func() error {
				time.Sleep(20 * time.Second)
				c.register(time.Now().String())
				return other.flush(c.t.Context(), nil)
			}
		},
		"truncated Raft log": func(c *liveCluster) { c.register("bob"); c.retained = 1 << 20 },
		"unsigned object": func(c *liveCluster) {
			put(c.t, c, logRange{dir: ledgerDir(c.f.LedgerID), from: 1, to: 1 << 30, start: time.Now(), end: time.Now(), lifetime: 35 * day}.name())
		},
		"stranger's object": func(c *liveCluster) {
			index := c.f.Log.AppliedIndex()
			c.signer = ledgertest.NewIdentity(c.t, "stranger", registry.Node)
			c.register("bob")
			c.start()
			c.stop()
			c.signer = c.f.Node
			c.rollBack(index)
		},
	} {
		t.Run(name, func(t *testing.T) {
			live(t, func(t *testing.T, c *liveCluster) {
				c.start()
				c.minute("ada")
				c.stop()
				fault(c)
				w := newLogWriter(c.config(), func() {})
				for range 2 {
					if err := w.flush(t.Context(), nil); err != nil {
						t.Errorf("got %v, want no error", err)
					}
				}
			})
		})
	}
}

// A leader whose state has diverged can upload before the quorum stops it.
func TestDivergedLeaderIsNoRollback(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		c.start()
		c.minute("ada")
		c.register("bob")
		c.register("cleo")
		sound := c.f.Log
		c.change(func() {
			c.f.Log = c.f.Open(smallStore(t.TempDir()))
			orPanic(c.f.Log.Apply(slices.Delete(slices.Clone(c.f.Entries), len(c.f.Entries)-2, len(c.f.Entries)-1)))
		})
		advance(LogInterval)
		c.stop()
		c.f.Log = sound
		r := c.start()
		last := c.minute("dan")
		if err := r.Superseded(); err != nil {
			t.Errorf("got %v, want no alarm", err)
		}
		c.wantRestore(newest, last, "")
	})
}

// TestRetention follows a month with a change, and so a requested base, twice a day.
func TestRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all []entry
		var logs logRanges
		for hour := uint64(1); hour <= 30*24; hour++ {
			now := time.Now()
			logs = append(logs, logRange{from: hour - 1, to: hour, end: now, bytes: 1})
			if hour%12 == 1 {
				all = slices.Insert(all, 0, entry{number: hour, index: hour, at: now, lifetime: 35 * day, bytes: 1000, hasState: true, hasKeyring: true, marked: true})
			}
			old := surplusBases(all, logs, now)
			all = slices.DeleteFunc(all, func(e entry) bool { return slices.Contains(old, e) })
			logs = logs[len(surplusLogs(all, logs, now)):]
			oldest := all[len(all)-1]
			if age := now.Sub(oldest.at); len(all) > 3 || oldest.number > 1 && age < restoreWindow || age > 2*restoreWindow {
				t.Fatalf("hour %d: got %d bases, the oldest %v old; want at most 3, which cover a week", hour, len(all), age)
			}
			if logs.reach(oldest.index).to != hour || logs[0].to < oldest.index {
				t.Fatalf("hour %d: got the log from %d, want it from %d", hour, logs[0].to, oldest.index)
			}
			time.Sleep(time.Hour)
		}
	})
}

func TestBaseDue(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		age, lifetime time.Duration
		logBytes      int64
		want          bool
	}{
		{6 * day, 35 * day, 99, false},
		{7 * day, 35 * day, 0, true},
		{day, 2 * day, 0, true},
		{time.Hour, 35 * day, 100, true},
		{time.Minute, 35 * day, 100, false},
	} {
		last := entry{index: 1, at: now.Add(-c.age), lifetime: c.lifetime, bytes: 100, hasKeyring: true}
		if got := baseDue(last, c.lifetime, now, c.logBytes); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

// Log objects expire by their oldest command.
func TestLogObjectsExpire(t *testing.T) {
	c := newFakeCluster(t)
	synctest.Test(t, func(t *testing.T) {
		object := func(index uint64, age, lifetime time.Duration) string {
			return logRange{dir: ledgerDir(c.ledger.ID), from: index, to: index + 1, start: time.Now().Add(-age), end: time.Now(), lifetime: lifetime}.name()
		}
		kept := object(3, 6*day, 7*day)
		put(t, c, object(1, 35*day, 35*day), object(2, 7*day, 35*day), kept)
		c.run(t)
		if got := orPanic(c.List(t.Context(), ledgerDir(c.ledger.ID)+logDir)); len(got) != 1 || got[0].Name != kept {
			t.Errorf("got %v, want only %s", got, kept)
		}
	})
}
