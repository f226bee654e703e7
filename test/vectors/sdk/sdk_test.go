// Package sdk generates test/vectors/sdk.json, which the Python and TypeScript clients are tested
// against. To rewrite the file, run go test ./test/vectors/sdk -update.
package sdk

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
)

var update = flag.Bool("update", false, "rewrite sdk.json")

const path = "../sdk.json"

type object = map[string]any

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func digest(label string) [32]byte { return sha256.Sum256([]byte("creto sdk vector " + label)) }

func id(label string) nhi.ID {
	d := digest(label)
	return nhi.ID(d[:16])
}

func decimal(n uint64) string { return strconv.FormatUint(n, 10) }

// eventCase is an event body and the client arguments that produce it.
type eventCase struct {
	key, kind string
	input     object
	body      []byte
}

func usage(key string, quantities map[string]uint64, dims map[string]string, happened bool) eventCase {
	body, amounts := kind.UsageBody{Happened: happened}, object{}
	for meter, n := range quantities {
		body.Quantities = append(body.Quantities, verify.Quantity{Meter: meter, N: n})
		amounts[meter] = decimal(n)
	}
	for name, value := range dims {
		body.Dims = append(body.Dims, kind.Dim{Name: name, Value: value})
	}
	return eventCase{key, kind.Usage, object{"quantities": amounts, "dims": dims, "happened": happened}, must(body.Encode())}
}

func reserve(key string, b kind.ReserveBody) eventCase {
	input := object{"meter": b.Meter, "want": decimal(b.Want), "min": decimal(b.Min), "ttl_ns": decimal(uint64(b.TTL))}
	return eventCase{key, kind.Reserve, input, must(b.Encode())}
}

func closeLease(key string, b kind.CloseBody) eventCase {
	return eventCase{key, kind.Close, object{"lease": decimal(b.Lease), "spent": decimal(b.Spent)}, must(b.Encode())}
}

func generate(t *testing.T) object {
	seed := sha512.Sum512([]byte("creto sdk vector key"))
	key := must(nhi.NewPrivateKey(seed[:]))
	keyID := key.Public().ID()
	tenant, agent, account := id("tenant"), id("agent"), id("account")
	ledger, link := nhi.Digest(digest("ledger")), nhi.LinkID(digest("link"))

	keyPath := filepath.Join(t.TempDir(), "bot.key")
	file := keyfile.Key{Role: "agent", Tenant: tenant, ID: agent, Suite: nhi.SuiteMLDSA65Ed25519, Seed: seed[:]}
	if err := keyfile.WritePlain(keyPath, file); err != nil {
		t.Fatal(err)
	}

	var events []object
	for i, c := range []eventCase{
		usage("call-1", map[string]uint64{"tokens": 900}, map[string]string{}, false),
		// Keys sort by their length in UTF-8 bytes, then bytewise. The amounts cover every width.
		usage("clé \U0001F511",
			map[string]uint64{"z": 0, "ab": 23, "b": 24, "aa": 256, "calls": 65536, "cost_usd": 1 << 32, "a.b-c": kind.MaxAmount},
			map[string]string{"model": "gpt-x", "é": "", "zzz": "\U0001F600", "zz": "a\x00b", "\uFF21a": "1", "\U0001F600": "2", "10": "", "9": ""}, true),
		reserve("reserve-1", kind.ReserveBody{Meter: "tokens", Want: 1000}),
		reserve("reserve-2", kind.ReserveBody{Meter: "cost_usd", Want: 5e9, Min: 5e9, TTL: 600e9}),
		closeLease("close-1", kind.CloseBody{Lease: 42}),
		closeLease("close-2", kind.CloseBody{Lease: 1<<53 | 7, Spent: 132000}),
	} {
		// Nodes derive the ID from a token holder's idempotency key in the same way.
		eventID := sha256.Sum256(slices.Concat([]byte("creto/gw/v1"), tenant[:], agent[:], []byte(c.key)))
		e := nhi.Event{
			V: 1, LedgerID: ledger, Tenant: tenant, ID: [16]byte(eventID[:]), Kind: c.kind, Agent: agent, Link: link,
			Seq: nhi.Seq{Instance: [8]byte{1, 2, 3, 4, 5, 6, 7, 8}, N: uint64(i + 1)}, Account: account,
			ClientTime: 1790000000123456789, Nonce: id(c.key), Body: c.body,
		}
		payload := must(e.Encode())
		envelope := must(nhi.SignEvent(key, payload))
		pae := nhi.PAE("application/vnd.creto.event.v1+cbor", payload)
		hash := sha512.Sum512(pae)
		message := slices.Concat([]byte("CompositeAlgorithmSignatures2025COMPSIG-MLDSA65-Ed25519-SHA512\x0ecreto/event/v1"), hash[:])
		events = append(events, object{
			"idempotency_key": c.key, "kind": c.kind, "input": c.input, "body": hex.EncodeToString(c.body),
			"id": hex.EncodeToString(e.ID[:]), "instance": hex.EncodeToString(e.Seq.Instance[:]), "seq": decimal(e.Seq.N),
			"time_ns": decimal(uint64(e.ClientTime)), "nonce": hex.EncodeToString(e.Nonce[:]),
			"payload": hex.EncodeToString(payload), "pae": hex.EncodeToString(pae), "message": hex.EncodeToString(message),
			"envelope": object{"payloads": envelope.Payloads, "key_id": keyID[:], "signature": envelope.Signature},
		})
	}

	const reset = 1790035200000000000
	grant := kind.Grant{Lease: 42, Granted: 1000, Expires: 1790000015000000000, Period: &kind.GrantedFor{Period: kind.Day, Start: reset - 86400e9, End: reset}}
	quota := kind.Refusal{Account: account, Meter: "tokens", Limit: 1000, Charged: 900, Remaining: 100, ResetsAt: reset, Hint: "wait", Period: kind.Day, Want: 200}
	budget := kind.Refusal{Link: link, Meter: "cost_usd", Limit: 5e9, Open: 5e9, Hint: "wait", Period: kind.Total, Want: 132000}
	return object{
		"about": "Client signing vectors. Integers are decimal strings and bytes are hex, but IDs are text as the CLI prints them, " +
			"and an envelope is in the HTTP API's JSON form. A signature is deterministic ML-DSA-65, then Ed25519, over message. " +
			"A randomized signer differs in the first 3,309 bytes.",
		"key_file": string(must(os.ReadFile(keyPath))), "seed": hex.EncodeToString(seed[:]),
		"public_key": hex.EncodeToString(key.Public().Bytes()), "key_id": hex.EncodeToString(keyID[:]),
		"token":     must(registry.NewToken(bytes.NewReader(seed[:]), tenant)),
		"ledger_id": hex.EncodeToString(ledger[:]), "tenant": tenant, "agent": agent, "account": account, "link_id": link,
		"events": events,
		"grant":  object{"detail": hex.EncodeToString(grant.Encode()), "lease": "42", "granted": "1000", "expires_ns": decimal(uint64(grant.Expires))},
		"closed": object{
			"detail": hex.EncodeToString(canon.MustMarshal(kind.Closed{Lease: 42, Settled: 300, Returned: 700})),
			"lease":  "42", "settled": "300", "returned": "700", "over": "0",
		},
		"refusals": []object{
			{
				"detail": hex.EncodeToString(quota.Encode()), "level": "account", "level_id": account, "meter": "tokens", "period": "day",
				"limit": "1000", "remaining": "100", "requested": "200", "resets_at_ns": decimal(reset),
			},
			{
				"detail": hex.EncodeToString(budget.Encode()), "level": "delegation", "level_id": link, "meter": "cost_usd", "period": "total",
				"limit": "5000000000", "remaining": "0", "requested": "132000", "resets_at_ns": "0",
			},
		},
	}
}

func TestFileIsCurrent(t *testing.T) {
	want := append(must(json.MarshalIndent(generate(t), "", " ")), '\n')
	if *update {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got := must(os.ReadFile(path)); !bytes.Equal(got, want) {
		t.Errorf("%s is out of date; run go test ./test/vectors/sdk -update", path)
	}
}
