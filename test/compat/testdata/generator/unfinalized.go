package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/timekeeper"
)

// serveCommand makes the generator a node's process, because "creto server" would use the wall clock.
const serveCommand = "serve"

// serveUntilKilled runs the cluster in a directory from a time on, and writes ready.json beside it.
func serveUntilKilled(ctx context.Context, dir, from string) {
	clock := new(timekeeper.TestClock)
	clock.Advance(time.Until(must(time.Parse(time.RFC3339, from))))
	d := must(server.StartDev(ctx, server.DevConfig{Dir: dir, Nodes: 1, Clock: clock}))
	check(server.WriteReady(filepath.Join(dir, "..", "ready.json"), must(d.Ready())))
	log.Fatal(d.Wait())
}

// ack is the answer to one event.
type ack struct {
	Index    uint64             `json:"index"`
	LeafHash string             `json:"leaf_hash"`
	Outcome  verify.OutcomeCode `json:"outcome"`
}

// makeUnfinalized runs the previous release's cluster without finalizing it, and takes a backup. It
// kills the node while agents use up a quota, and lists the events that the node had acknowledged.
func (m *maker) makeUnfinalized(previous string) {
	dir := filepath.Join(m.work, "cluster")
	check(os.Mkdir(dir, 0o700))
	untar := exec.Command("tar", "-xC", dir, "node1", "ca", "admin", "tenant", "agent.key", "trust.txt")
	untar.Stdin = bytes.NewReader(decompress(filepath.Join(previous, "data.tar.zst")))
	untar.Stderr = os.Stderr
	check(untar.Run())
	before := readJSON[about](filepath.Join(previous, "about.json"))
	m.about.Vars["TEAM"] = before.Vars["TEAM"]
	renewCertificates(dir)

	started := time.Now()
	resumed := before.Time.Add(time.Minute)
	srv := exec.Command(must(os.Executable()), serveCommand, dir, resumed.Format(time.RFC3339))
	srv.Stderr = os.Stderr
	check(srv.Start())
	defer srv.Process.Kill()
	readyFile := filepath.Join(m.work, "ready.json")
	eventually("the node", func() bool {
		_, err := os.Stat(readyFile)
		return err == nil
	})
	ready := readJSON[server.ReadyFile](readyFile)
	backup := exec.Command(m.bin, "cluster", "backup", "--ready", readyFile, "--out", "state.creto-backup", "--keyring", "state.creto-keyring")
	backup.Dir, backup.Stderr, backup.Env = dir, os.Stderr, []string{"HOME=" + m.work}
	check(backup.Run())

	acks := m.loadUntilKilled(dir, ready, before.Vars, srv.Process)
	log.Print("node: ", srv.Wait())
	m.about.Time = resumed.Add(time.Since(started)).UTC()
	m.json("acknowledged.json", acks)
	m.json("about.json", m.about)
	check(m.pack(dir))
}

// loadUntilKilled has several workers record usage until the node is gone. It kills the node after
// the team's quota has refused some events.
func (m *maker) loadUntilKilled(dir string, ready server.ReadyFile, vars map[string]string, server *os.Process) (acks []ack) {
	const workers, events, tokensPerEvent = 4, 120, 8
	file, _, err := keyfile.Read(filepath.Join(dir, "agent.key"), nil)
	check(err)
	client := must(creto.Dial(m.ctx, creto.Options{Addrs: ready.GRPC, CA: ready.CA, Token: ready.ReadToken, Attempts: 1}))
	defer client.Close()

	var mu sync.Mutex
	var running sync.WaitGroup
	for range workers {
		agent := must(creto.NewAgent(creto.AgentConfig{
			Client: client, Signer: must(file.Private()), ID: file.ID, Tenant: file.Tenant, Account: must(nhi.ParseID(vars["TEAM"])),
			Link: nhi.LinkID(must(hex.DecodeString(vars["LINK"]))), LedgerID: nhi.Digest(must(hex.DecodeString(ready.LedgerID))),
		}))
		running.Go(func() {
			for {
				r, err := agent.Usage(m.ctx, creto.Quantity{Meter: "tokens", N: tokensPerEvent})
				if refusal, ok := errors.AsType[*creto.RefusedError](err); ok && refusal.Result.State == creto.StateSequenced {
					r = refusal.Result
				} else if err != nil {
					log.Print("load: ", err)
					return
				}
				mu.Lock()
				acks = append(acks, ack{r.Index, hex.EncodeToString(r.LeafHash[:]), r.Outcome})
				if len(acks) == events {
					check(server.Kill())
				}
				mu.Unlock()
			}
		})
	}
	running.Wait()
	if len(acks) < events {
		log.Panicf("the load ended after %d events", len(acks))
	}
	return acks
}

// renewCertificates reissues the SVIDs of a cluster directory that has moved.
func renewCertificates(dir string) {
	caDir := filepath.Join(dir, "ca")
	for _, svid := range []string{"node1/svid", "admin"} {
		must(datadir.RenewSVID(caDir, filepath.Join(dir, svid), 0, time.Now()))
	}
	path := filepath.Join(dir, "node1", datadir.ConfigFile)
	cfg := must(datadir.LoadConfig(path))
	cfg.DataDir, cfg.CADir = "", caDir
	check(os.WriteFile(path, must(cfg.YAML()), 0o600))
}
