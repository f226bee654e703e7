package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/redis/go-redis/v9"
)

// budgetScript checks and counts one spend at every level of a tree at once, as gateways do that keep budgets in Redis: all or none.
const budgetScript = `
for _, k in ipairs(KEYS) do
  if tonumber(redis.call("GET", k) or "0") + tonumber(ARGV[1]) > tonumber(ARGV[2]) then return 0 end
end
for _, k in ipairs(KEYS) do redis.call("INCRBY", k, ARGV[1]) end
return 1`

// redisBudgets is a Redis server that decides about budgets with an atomic script: four callers on the same machine, over a unix socket.
func redisBudgets(ctx context.Context, o options) (_ result, err error) {
	path, err := exec.LookPath("redis-server")
	if err != nil {
		return result{}, errors.New("redis-server is not installed (Debian: apt-get install redis-server)")
	}
	socket := filepath.Join(o.dir, "redis.sock")
	server := exec.Command(path, "--port", "0", "--unixsocket", socket, "--dir", o.dir, "--save", "", "--appendonly", "no")
	if err := server.Start(); err != nil {
		return result{}, err
	}
	defer func() {
		err = errors.Join(err, server.Process.Kill())
		_ = server.Wait() // killed
	}()
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: socket, PoolSize: 4})
	defer client.Close()
	for end := time.Now().Add(10 * time.Second); client.Ping(ctx).Err() != nil; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			return result{}, errors.New("redis-server does not answer")
		}
	}
	script := redis.NewScript(budgetScript)
	r := result{
		Name: "Redis, budgets of three levels in one script", Unit: "checks/s",
		Note: "4 callers, unix socket, in memory only",
	}
	err = r.drive(ctx, min(o.time, 10*time.Second), 4, 1, func(ctx context.Context, w, n int) error {
		keys := []string{"org", fmt.Sprintf("team%d", n%100), fmt.Sprintf("agent%d", (w+4*n)%100_000)}
		return script.Run(ctx, client, keys, 1, 1<<52).Err()
	})
	if err != nil {
		return result{}, err
	}
	return r, nil
}
