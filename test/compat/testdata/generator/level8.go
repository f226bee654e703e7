package main

import (
	"context"
	"log"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/evidence/controls"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ops/backups"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// escape has an agent without a team force-push, which needs no second person.
func (s *site) escape() {
	s.run("authority", "agent create stray --as ada --supervised")
	hook := s.withToken(s.run("authority", "agent env stray --api -q"), "hook", "claude", "--wait", "0s")
	hook.Stdin = strings.NewReader(`{"hook_event_name":"PreToolUse","session_id":"s2","tool_use_id":"toolu_1",
		"tool_name":"Bash","tool_input":{"command":"git push --force"}}`)
	check(hook.Run())
}

// version1Conn asks for control records as a client that knows only version 1.
type version1Conn struct{ grpc.ClientConnInterface }

func (c version1Conn) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	if r, ok := req.(*cretov1.StateControlRecordRequest); ok {
		r.MaxVersion = 0
	}
	return c.ClientConnInterface.Invoke(ctx, method, req, resp, opts...)
}

func (s *site) writeVersion1Record(name string) {
	keys := filepath.Join(s.dir, "keys/authority")
	client := must(creto.Dial(s.ctx, creto.Options{
		Addrs: []string{s.config().Listen.GRPC},
		CA:    filepath.Join(keys, "bundle.pem"), Cert: filepath.Join(keys, "cert.pem"), Key: filepath.Join(keys, "key.pem"),
	}))
	defer client.Close()
	trust := must(verify.ParseTrust(s.readFile("cluster/trust.txt")))
	must(controls.Write(s.ctx, version1Conn{client}, controls.Request{Tenant: s.config().Inference.Tenant}, trust, filepath.Join(s.dir, name)))
	if record := s.readFile(name + "/record.creto-control"); !strings.HasPrefix(string(record), "creto-control/v1\n") {
		log.Panicf("%s is not of version 1", name)
	}
}

// endLog commits a last event, and waits until the log of continuous backups has it.
func (s *site) endLog() {
	s.run("authority", "meter define last --unit event")
	last := s.run("authority", "event list --limit 1 -q")
	s.about.Vars["LAST"] = last
	s.run("authority", "ledger proof "+last+" --out evidence/last.creto-proof")
	time.Sleep(backups.LogInterval + 15*time.Second)
}
