package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
)

// withEtcd runs fn on a new cluster of three members, with four clients of the leader and one of a follower.
func withEtcd(ctx context.Context, o options, fn func(leader []*clientv3.Client, follower *clientv3.Client) error) (err error) {
	const n = 3
	var client, peer [n]url.URL
	var initial []string
	for i := range n {
		for _, u := range []*url.URL{&client[i], &peer[i]} {
			addr, err := freeAddress()
			if err != nil {
				return err
			}
			*u = url.URL{Scheme: "http", Host: addr}
		}
		initial = append(initial, fmt.Sprintf("m%d=%s", i, peer[i].String()))
	}
	var members []*embed.Etcd
	defer func() {
		for _, m := range members {
			m.Close()
		}
	}()
	for i := range n {
		cfg := embed.NewConfig()
		cfg.Name, cfg.Dir = fmt.Sprintf("m%d", i), filepath.Join(o.dir, fmt.Sprintf("m%d", i))
		cfg.ListenClientUrls, cfg.AdvertiseClientUrls = []url.URL{client[i]}, []url.URL{client[i]}
		cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = []url.URL{peer[i]}, []url.URL{peer[i]}
		cfg.InitialCluster, cfg.ClusterState = strings.Join(initial, ","), embed.ClusterStateFlagNew
		cfg.QuotaBackendBytes = 8 << 30
		cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
		m, err := embed.StartEtcd(cfg)
		if err != nil {
			return fmt.Errorf("start member %d: %w", i, err)
		}
		members = append(members, m)
	}
	for i, m := range members {
		select {
		case <-m.Server.ReadyNotify():
		case <-time.After(time.Minute):
			return fmt.Errorf("member %d is not ready", i)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	at := 0
	for i, m := range members {
		if m.Server.Leader() == m.Server.MemberID() {
			at = i
		}
	}
	clients := make([]*clientv3.Client, 5)
	for i := range clients {
		endpoint := client[(at+i/4)%n]
		if clients[i], err = clientv3.New(clientv3.Config{Endpoints: []string{endpoint.String()}, Logger: zap.NewNop(), DialTimeout: 10 * time.Second}); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, clients[i].Close()) }()
	}
	return fn(clients[:4], clients[4])
}

// etcdPuts measures closed-loop puts of new keys at the leader.
func etcdPuts(ctx context.Context, o options) (result, error) {
	r := result{Name: "etcd, puts, three members", Unit: "puts/s", Note: fmt.Sprintf("%d bytes each, %d callers", o.value, o.callers)}
	err := withEtcd(ctx, o, func(leader []*clientv3.Client, _ *clientv3.Client) error {
		return r.drive(ctx, o.time, o.callers, 1, func(ctx context.Context, w, n int) error {
			_, err := leader[w%len(leader)].Put(ctx, fmt.Sprintf("event/%d/%d", w, n), string(entry(o.value)))
			return err
		})
	})
	return r, err
}

const quotaKey = "quota"

func putQuota(ctx context.Context, c *clientv3.Client) error {
	_, err := c.Put(ctx, quotaKey, string(entry(64)))
	return err
}

// getQuota is a linearizable read, which is etcd's default.
func getQuota(ctx context.Context, c *clientv3.Client) error {
	r, err := c.Get(ctx, quotaKey)
	if err == nil && r.Count != 1 {
		return fmt.Errorf("key %q is missing", quotaKey)
	}
	return err
}

// etcdGets measures closed-loop linearizable reads at the leader.
func etcdGets(ctx context.Context, o options) (result, error) {
	r := result{Name: "etcd, linearizable reads", Unit: "reads/s", Note: "64 callers, at the leader"}
	err := withEtcd(ctx, o, func(leader []*clientv3.Client, _ *clientv3.Client) error {
		if err := putQuota(ctx, leader[0]); err != nil {
			return err
		}
		return r.drive(ctx, o.time, 64, 1, func(ctx context.Context, w, _ int) error {
			return getQuota(ctx, leader[w%len(leader)])
		})
	})
	return r, err
}

// etcdFollowerReads measures linearizable reads at a follower while the leader takes puts, both at fixed rates.
func etcdFollowerReads(ctx context.Context, o options) (result, error) {
	r := result{Name: "etcd, linearizable reads at a follower", Value: float64(o.readRate), Unit: "reads/s", Note: fmt.Sprintf("during %d puts/s", o.writeRate)}
	err := withEtcd(ctx, o, func(leader []*clientv3.Client, follower *clientv3.Client) error {
		if err := putQuota(ctx, leader[0]); err != nil {
			return err
		}
		// The first second warms up.
		for _, length := range []time.Duration{time.Second, o.time} {
			var writes errgroup.Group
			writes.Go(func() error {
				if o.writeRate == 0 {
					return nil
				}
				_, err := paced(ctx, length, o.writeRate, func(ctx context.Context, n int) error {
					_, err := leader[0].Put(ctx, fmt.Sprintf("event/%d/%d", length, n), string(entry(o.value)))
					return err
				})
				return err
			})
			reads, err := paced(ctx, length, o.readRate, func(ctx context.Context, _ int) error { return getQuota(ctx, follower) })
			if err = errors.Join(err, writes.Wait()); err != nil {
				return err
			}
			r.P50, r.P99 = percentiles(reads)
		}
		return nil
	})
	return r, err
}
