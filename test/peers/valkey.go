package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// quotaScript charges an amount once per request ID, unless that exceeds the limit. Its keys are the
// quota and the request, and its arguments the amount and the limit.
const quotaScript = `
if redis.call("EXISTS", KEYS[2]) == 1 then return 1 end
if tonumber(redis.call("GET", KEYS[1]) or "0") + tonumber(ARGV[1]) > tonumber(ARGV[2]) then return 0 end
redis.call("INCRBY", KEYS[1], ARGV[1])
redis.call("SET", KEYS[2], ARGV[1])
return 1`

// valkeyQuota charges one quota on a primary with two replicas. A charge counts once the primary and
// one replica have synced it.
func valkeyQuota(ctx context.Context, o options) (result, error) {
	r := result{Name: "Valkey, synced and replicated quota", Unit: "charges/s", Note: fmt.Sprintf("%d callers", o.callers)}
	var primary string
	for i := range 3 {
		server, port, err := startValkey(o.valkey, filepath.Join(o.dir, fmt.Sprint(i)), primary)
		if err != nil {
			return r, err
		}
		defer func() {
			_ = server.Process.Kill() // fails only if it has ended
			_ = server.Wait()
		}()
		if r.servers = append(r.servers, server.Process.Pid); i == 0 {
			primary = port
		}
	}
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + primary, PoolSize: o.callers, ReadTimeout: time.Minute})
	defer client.Close()
	script := redis.NewScript(quotaScript)
	var total atomic.Int64
	charge := func(ctx context.Context, id string, replicas int64) error {
		amount := 1 + rand.Int64N(4096)
		pipe := client.Pipeline() // WAITAOF covers the earlier writes of its connection
		charged := script.EvalSha(ctx, pipe, []string{quotaKey, id}, amount, 1<<50)
		synced := pipe.Do(ctx, "WAITAOF", 1, replicas, 30_000)
		if _, err := pipe.Exec(ctx); err != nil {
			return err
		}
		total.Add(amount)
		if copies, _ := synced.Int64Slice(); charged.Val() != int64(1) || len(copies) != 2 || copies[0] < 1 || copies[1] < replicas {
			return fmt.Errorf("got the charge %v and the synced copies %v", charged.Val(), synced.Val())
		}
		return nil
	}
	if err := errors.Join(script.Load(ctx, client).Err(), charge(ctx, "first", 2)); err != nil {
		return r, err
	}
	err := r.drive(ctx, o.time, o.callers, 1, func(ctx context.Context, w, n int) error { return charge(ctx, fmt.Sprint(w, "/", n), 1) })
	if err != nil {
		return r, err
	}
	if got, err := client.Get(ctx, quotaKey).Int64(); got != total.Load() {
		return r, errors.Join(fmt.Errorf("the quota's total is %d, want %d", got, total.Load()), err)
	}
	return r, nil
}

// startValkey returns a server that listens. It is a replica unless primary, a port, is empty.
func startValkey(program, dir, primary string) (_ *exec.Cmd, port string, _ error) {
	addr, err := freeAddress()
	if err != nil {
		return nil, "", err
	}
	_, port, _ = net.SplitHostPort(addr)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, "", err
	}
	server := exec.Command(program, "--bind", "127.0.0.1", "--port", port, "--dir", dir, "--save", "",
		"--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0")
	if primary != "" {
		server.Args = append(server.Args, "--replicaof", "127.0.0.1", primary)
	}
	if err := server.Start(); err != nil {
		return nil, "", fmt.Errorf("start Valkey (installed by `make valkey`): %w", err)
	}
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if conn, err := net.Dial("tcp", addr); err == nil {
			return server, port, conn.Close()
		}
	}
	return nil, "", errors.Join(errors.New("Valkey does not listen"), server.Process.Kill(), server.Wait())
}
