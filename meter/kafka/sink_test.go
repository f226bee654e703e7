package kafka

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/creto-systems/creto/internal/cursor"
	"github.com/creto-systems/creto/test/lane"
)

// A sink that is started again goes on where the brokers had everything, and what comes twice has the same index.
func TestSinkLosesNothingOverARestart(t *testing.T) {
	lane.Integration(t)
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "usage"))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	c := Config{Brokers: broker.ListenAddrs(), Topic: "usage", Log: "log", Cursor: filepath.Join(t.TempDir(), "cursor")}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	const leaves = 300
	for life := 0; ; life++ {
		s, err := Open(c)
		if err != nil {
			t.Fatal(err)
		}
		i := s.Next()
		for ; i < leaves; i++ {
			if err := s.Put(ctx, cursor.Mark{Index: i}, fmt.Append(nil, "account", i%7), fmt.Append(nil, i)); err != nil {
				t.Fatal(err)
			}
			if i%50 == 49 {
				if err := s.Flush(ctx); err != nil {
					t.Fatal(err)
				}
			}
			if int(i) == 70*(life+1) {
				break // a crash: what was put since the last flush comes again
			}
		}
		done := i >= leaves
		if done {
			if err := s.Flush(ctx); err != nil {
				t.Fatal(err)
			}
		}
		s.Close()
		if done {
			break
		}
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers...), kgo.ConsumeTopics("usage"))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	seen, last := make(map[string]bool), make(map[string]int)
	for len(seen) < leaves {
		f := reader.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatal(err)
		}
		f.EachRecord(func(r *kgo.Record) {
			index := string(r.Headers[0].Value)
			if r.Headers[0].Key != IndexHeader || index != string(r.Value) {
				t.Errorf("got header %s=%s of record %s", r.Headers[0].Key, index, r.Value)
			}
			var n int
			fmt.Sscan(index, &n)
			if !seen[index] && n < last[string(r.Key)] {
				t.Errorf("leaf %d came behind leaf %d of the same account", n, last[string(r.Key)])
			}
			seen[index] = true
			last[string(r.Key)] = max(last[string(r.Key)], n)
		})
	}
}

func TestSinkFlushesAfterAnInterrupt(t *testing.T) {
	lane.Integration(t)
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "usage"))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	c := Config{Brokers: broker.ListenAddrs(), Topic: "usage", Log: "log", Cursor: filepath.Join(t.TempDir(), "cursor")}
	s, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	err = errors.Join(s.Put(ctx, cursor.Mark{}, nil, nil), s.Put(ctx, cursor.Mark{Index: 1}, nil, nil))
	if interrupt(); err != nil {
		t.Fatal(err)
	}
	if s.Put(ctx, cursor.Mark{Index: 2}, nil, nil) == nil || s.Put(t.Context(), cursor.Mark{Index: 3}, nil, nil) == nil {
		t.Error("a record was accepted after the interrupt")
	}
	if err := s.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := s.Next(); got != 2 || s.acknowledged.Load() != 2 {
		t.Errorf("got cursor %d, %d records, want 2 of each", got, s.acknowledged.Load())
	}
}
