package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/keyfile"
)

// evidence writes a file of every type that "creto verify" reads into the directory evidence.
// Time ranges leave out February, whose prekeys would double the fixture's size.
func (m *maker) evidence() {
	m.about.Vars["CLAIM"] = fmt.Sprint(m.about.Claim)
	for _, line := range []string{
		"ledger proof $CLAIM --out evidence/event.creto-proof",
		"ledger checkpoint --out evidence/spine.checkpoint",
		"ledger consistency evidence/early.checkpoint evidence/spine.checkpoint --out evidence/consistency.creto-proof",
		"ledger export --system --payloads --out evidence/system.creto-complete",
		"usage prove --by-chain --book list $THIS_MONTH --out evidence/chains.creto-cost",
		"inference proof $SETTLED_CALL --out evidence/settled.creto-call",
		"inference proof $UNRESOLVED_CALL --out evidence/unresolved.creto-call",
		"approval evidence $APPROVED --out evidence/claimed.creto-approval",
		"sandbox evidence $ENDED_SANDBOX --out evidence/ended.creto-sandbox",
		"audit population model-calls $THIS_MONTH --out evidence/population",
		"audit sample evidence/population --size 1 --seed compat --out evidence/sample",
		"audit pack $THIS_MONTH --out evidence/pack",
	} {
		m.cli(line)
	}
	for try := 0; m.command("ledger audit --for invoice.creto-complete --out evidence/audit.creto-proof").Run() != nil; try++ {
		if try == 120 {
			log.Panic("the node has not audited the export")
		}
		time.Sleep(time.Second)
	}
	m.libraryEvidence()
}

// libraryEvidence writes the types that no command of a healthy cluster produces.
func (m *maker) libraryEvidence() {
	proof := must(verify.DecodeEventProof(m.read("evidence/event.creto-proof")))
	m.save("evidence/spine.tlog-proof", string(proof.SpineProof))
	m.save("evidence/spine.leaf", string(proof.Spine))

	file, _, err := keyfile.Read(m.path(filepath.Join("node1", datadir.NodeKeyFile)), nil)
	check(err)
	key := must(file.Private()).Public()
	m.save("evidence/receipt.creto-proof", string(must((&verify.ReceiptFile{
		Receipt: *must(verify.DecodeSignedReceipt(m.claimReceipt)),
		Key:     verify.KeyRecord{Suite: uint8(key.Suite()), Public: key.Bytes()}, Leaf: proof.Leaf,
	}).Encode())))

	// The log's key signs a second root for the size of a real checkpoint.
	identity := must(must(datadir.LoadConfig(m.path(filepath.Join("node1", datadir.ConfigFile)))).LoadIdentity())
	first := m.read("evidence/spine.checkpoint")
	other := must(verify.ParseCheckpoint(must(verify.ParseNote(first)).Text))
	other.Root[0] ^= 1
	signer := must(verify.NewEd25519NoteSigner(other.Origin, verify.KeyEd25519, identity.Keys.Log))
	second := must(verify.SignCheckpoint(other, signer)).Marshal()
	m.save("evidence/fork.creto-proof", string(must((&verify.ForkFile{LedgerID: m.dev.LedgerID, First: first, Second: second}).Encode())))
}

// verdicts records the exit code and the JSON output of the release's verifier for each file.
func (m *maker) verdicts() {
	type verdict struct {
		Command string          `json:"command"`
		File    string          `json:"file"` // a file that the verdict depends on
		Exit    int             `json:"exit"`
		Output  json.RawMessage `json:"output"`
	}
	var all []verdict
	for _, c := range [][2]string{
		{"verify evidence/event.creto-proof", "evidence/event.creto-proof"},
		{"verify evidence/receipt.creto-proof", "evidence/receipt.creto-proof"},
		{"verify evidence/spine.checkpoint", "evidence/spine.checkpoint"},
		{"verify evidence/spine.tlog-proof --leaf evidence/spine.leaf", "evidence/spine.leaf"},
		{"verify evidence/consistency.creto-proof", "evidence/consistency.creto-proof"},
		{"verify evidence/fork.creto-proof", "evidence/fork.creto-proof"},
		{"verify evidence/audit.creto-proof", "evidence/audit.creto-proof"},
		{"verify invoice.creto-complete --audit evidence/audit.creto-proof", "invoice.creto-complete"},
		{"verify evidence/system.creto-complete", "evidence/system.creto-complete"},
		{"verify evidence/chains.creto-cost", "evidence/chains.creto-cost"},
		{"verify evidence/settled.creto-call --request evidence/request.json --response evidence/response.json --salt $SALT", "evidence/response.json"},
		{"verify evidence/unresolved.creto-call", "evidence/unresolved.creto-call"},
		{"verify evidence/claimed.creto-approval", "evidence/claimed.creto-approval"},
		{"verify evidence/ended.creto-sandbox", "evidence/ended.creto-sandbox"},
		{"verify evidence/message.creto-message", "evidence/message.creto-message"},
		{"verify evidence/population", "evidence/population/population.csv"},
		{"verify evidence/sample", "evidence/sample/population.csv"},
		{"verify evidence/pack", "evidence/pack/index.html"},
		{"verify state.creto-backup", "state.creto-backup"},
		{"verify state.creto-keyring", "state.creto-keyring"},
		{"invoice verify evidence/US-000001.json", "evidence/US-000001.creto-invoice"},
	} {
		must(os.Stat(m.path(c[1])))
		v := verdict{Command: c[0] + " --trust trust.txt", File: c[1]}
		cmd := m.command(v.Command + " -o json")
		cmd.Env = []string{"HOME=" + filepath.Join(m.out, "..", "home"), "TZ=UTC"} // offline
		var err error
		v.Output, err = cmd.Output()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && c[1] == "evidence/fork.creto-proof" {
			v.Exit, err = exit.ExitCode(), nil
		}
		if err != nil {
			log.Panicf("%v\n%s", err, v.Output)
		}
		all = append(all, v)
	}
	check(m.file("verdicts.json", append(must(json.MarshalIndent(all, "", " ")), '\n')))
}
