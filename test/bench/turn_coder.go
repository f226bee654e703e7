package main

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/oversight/githook"
	"github.com/creto-systems/creto/oversight/hook"
	"github.com/creto-systems/creto/oversight/toolcheck"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	claudeVersion = "2.1.358"
	toolRunTime   = 200 * time.Millisecond
)

// coder is one session of Claude Code, with the hook as `creto run` serves it: over one connection.
type coder struct {
	gateway      *gateway
	key, session string
	checkout     string
	cluster      *creto.Client
	hook         hook.Hook

	mu           sync.Mutex // a slow turn delays the next
	conversation *codingSession
}

// startCoders publishes the engineering starter, and returns a session for each of the gateway's agents.
func startCoders(ctx context.Context, g *gateway) (coders []*coder, err error) {
	policy := filepath.Join(g.ledger.dir, "policy")
	for _, args := range [][]string{{"policy", "init", "engineering", "--dir", policy}, {"policy", "publish", "--dir", policy}} {
		if _, _, err := g.ledger.run(ctx, args...); err != nil {
			return nil, err
		}
	}
	g.require = map[string]string{"Creto-Supervised": "true"}
	for i, key := range g.keys {
		home := filepath.Join(g.ledger.dir, fmt.Sprint("engineer", i))
		c := &coder{gateway: g, key: key, session: cryptorand.Text(), checkout: filepath.Join(home, "service")}
		if err := makeCheckout(c.checkout, i); err != nil {
			return coders, err
		}
		// A load balancer spreads the hooks over the nodes.
		node := g.ledger.ready.GRPC[i%len(g.ledger.ready.GRPC)]
		if c.cluster, err = creto.Dial(ctx, creto.Options{Addrs: []string{node}, CA: g.ledger.ready.CA, Token: key}); err != nil {
			return coders, err
		}
		checker := &toolcheck.Checker{Cluster: c.cluster, Tenant: g.tenant, StateDir: filepath.Join(home, "hook"), Timeout: 30 * time.Second}
		c.hook = hook.Hook{
			Client: hook.Claude, Version: claudeVersion, StateDir: checker.StateDir,
			Connect: func(context.Context) (*toolcheck.Checker, error) { return checker, nil },
		}
		c.hook.GitSession = githook.Session(filepath.Join(home, "git"))
		if _, err := githook.Install(c.hook.GitSession, checker.StateDir, ""); err != nil {
			return coders, errors.Join(err, c.cluster.Close())
		}
		c.conversation = &codingSession{random: rand.New(rand.NewPCG(1, uint64(i))), messages: true, script: "tool=tool_0 delay=10ms cache_read=2000"}
		c.conversation.restart(0)
		c.conversation.tail = bytes.Replace(c.conversation.tail, []byte(`],`), []byte(`],"stream":true,`), 1)
		coders = append(coders, c)
	}
	return coders, nil
}

func closeCoders(coders []*coder) {
	for _, c := range coders {
		_ = c.cluster.Close() // every call has been answered
	}
}

// makeCheckout writes what the hook reads of a Git working tree.
func makeCheckout(dir string, n int) error {
	git := filepath.Join(dir, ".git")
	return errors.Join(
		os.MkdirAll(git, 0o700),
		os.WriteFile(filepath.Join(git, "HEAD"), fmt.Appendf(nil, "ref: refs/heads/feature/task-%d\n", n), 0o600),
		os.WriteFile(filepath.Join(git, "config"), fmt.Appendf(nil, "[remote \"origin\"]\n\turl = https://git.example.com/acme/service%d.git\n", n%10), 0o600),
	)
}

// turnWaits is how long an agent waited in one turn.
type turnWaits struct {
	call time.Duration // including the provider's delays
	hook time.Duration // before and after the tool call
}

// turn makes a model call, and runs the tool call that it proposes. The next turn returns the result.
func (c *coder) turn(ctx context.Context) (waits turnWaits, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.conversation
	load := callLoad{chunks: 16, header: map[string]string{
		"User-Agent": "claude-cli/" + claudeVersion + " (external, cli)", "X-Claude-Code-Session-Id": c.session,
	}}
	body := slices.Concat(s.head, s.tail)
	start := time.Now()
	response, err := c.gateway.call(ctx, c.key, load, body, func() {})
	if err != nil {
		return waits, err
	}
	waits.call = time.Since(start)
	id := string(toolUseID.Find(response))
	if id == "" {
		return waits, fmt.Errorf("the response calls no tool: %.500s", response)
	}
	name := s.random.Uint32()
	arguments := map[string]any{ // about 200 bytes
		"command":     fmt.Sprintf("go test -count=1 -run 'TestLoad%x' ./internal/settings/package%x/...", s.random.Uint64(), name),
		"description": fmt.Sprintf("Run the tests of package%x after the change to its loader", name), "timeout": 120000,
	}
	start = time.Now()
	if err := c.send(ctx, "PreToolUse", id, arguments); err != nil {
		return waits, err
	}
	waits.hook = time.Since(start)
	time.Sleep(toolRunTime)
	s.addTurn(id)
	start = time.Now()
	err = c.send(ctx, "PostToolUse", id, arguments)
	waits.hook += time.Since(start)
	return waits, err
}

// send gives an event to the hook, which must let the call run without a prompt.
func (c *coder) send(ctx context.Context, name, id string, arguments any) error {
	event, err := json.Marshal(map[string]any{
		"hook_event_name": name, "session_id": c.session, "cwd": c.checkout, "permission_mode": "default",
		"tool_use_id": id, "tool_name": "Bash", "tool_input": arguments,
	})
	if err != nil {
		return err
	}
	var answer bytes.Buffer
	if err := c.hook.Run(ctx, bytes.NewReader(event), &answer); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if answer.Len() > 0 {
		return fmt.Errorf("%s: the hook answered %s", name, &answer)
	}
	return nil
}
