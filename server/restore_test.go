package server

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
	"github.com/creto-systems/creto/test/lane"
)

// backupOf writes a backup that a node gives to a file.
func (c *cluster) backupOf(cc *grpc.ClientConn, keyring bool, path string) {
	c.t.Helper()
	stream, err := cretov1.NewMaintenanceServiceClient(cc).Backup(c.t.Context(), &cretov1.BackupRequest{Keyring: keyring})
	if err != nil {
		c.t.Fatal(err)
	}
	var b bytes.Buffer
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			c.t.Fatalf("backup: %v", err)
		}
		b.Write(chunk.GetData())
	}
	if err := os.WriteFile(path, b.Bytes(), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// savedCluster is a cluster of one that was backed up and has ended.
type savedCluster struct {
	dir, backup, keyring, admin string
	ledger                      nhi.Digest
	index                       uint64 // of the leaf with the addendum
	text                        string
	// Proof files of the leaf, made before the backup, and of one that was committed after it.
	proof, lost []byte
}

// save runs a cluster of one under these keys, writes an addendum, and backs it up.
func save(t *testing.T, keks []datadir.KEKConfig) *savedCluster {
	t.Helper()
	dir := t.TempDir()
	s := &savedCluster{
		dir: filepath.Join(dir, "old"), backup: filepath.Join(dir, "b.creto-backup"), keyring: filepath.Join(dir, "b.creto-keyring"),
		text: "what only an addendum says: 0b6fd0a1",
	}
	c := startDev(t, DevConfig{Dir: s.dir, Nodes: 1, configure: func(_ int, cfg *datadir.Config) { cfg.KEKs = keks }})
	cc, admin := c.dial(0, c.ReadToken, false), c.dial(0, "", true)
	proof := func(index uint64) []byte {
		r, err := cretov1.NewLedgerServiceClient(cc).GetProof(t.Context(), &cretov1.GetProofRequest{Tenant: c.Tenant[:], Index: index, Wait: true})
		if err != nil {
			t.Fatal(err)
		}
		return r.GetFile()
	}
	s.index = c.withAddendum(cc, c.AuthorityKey, registers(c, nhi.ID{1, 1}), s.text)
	s.proof = proof(s.index)
	c.backupOf(admin, true, s.keyring)
	c.backupOf(admin, false, s.backup)
	s.lost = proof(c.withAddendum(cc, c.AuthorityKey, registers(c, nhi.ID{1, 3}), "after the backup"))
	s.ledger, s.admin = c.LedgerID, c.adminKeyFile()
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	return s
}

// config restores into a directory.
func (s *savedCluster) config(dir string) offline.RestoreConfig {
	return offline.RestoreConfig{
		Dir: dir, Backup: s.backup, Keyring: s.keyring, Plain: true, CAOnNodes: true, Raft: devRaft,
		Nodes: []datadir.InitNode{{Peer: "127.0.0.1:1", GRPC: "127.0.0.1:2", Read: "127.0.0.1:3", Metrics: "127.0.0.1:4"}},
	}
}

// sign has the founding admin agree to a statement.
func (s *savedCluster) sign(t *testing.T, statement []byte) *ledger.SignedContinuation {
	t.Helper()
	return signStatement(t, s.admin, statement)
}

// begin finishes the restore, starts the cluster, and returns it.
func (s *savedCluster) begin(t *testing.T, dir string, r *offline.RestoreResult) *cluster {
	t.Helper()
	return s.beginWith(t, DevConfig{Dir: dir, Nodes: 1}, r)
}

func (s *savedCluster) beginWith(t *testing.T, cfg DevConfig, r *offline.RestoreResult) *cluster {
	t.Helper()
	dir := cfg.Dir
	raw, err := r.Statement.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if err := offline.FinishRestore(dir, s.sign(t, raw)); err != nil {
		t.Fatal(err)
	}
	// The admin and the tenant are who they were.
	copyFile(t, s.admin, filepath.Join(dir, "admin", "admin.key"))
	if err := os.CopyFS(filepath.Join(dir, "tenant"), os.DirFS(filepath.Join(s.dir, "tenant"))); err != nil {
		t.Fatal(err)
	}
	private(t, filepath.Join(dir, "tenant"))
	return startDev(t, cfg)
}

func private(t *testing.T, dir string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			err = os.Chmod(path, 0o600)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	b, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// opens wants the addendum in the clear, and a new one to be taken.
func (s *savedCluster) opens(t *testing.T, c *cluster) {
	t.Helper()
	cc := c.dial(0, c.ReadToken, false)
	for index, text := range map[uint64]string{s.index: s.text, c.withAddendum(cc, c.AuthorityKey, registers(c, nhi.ID{1, 2}), "later"): "later"} {
		r, err := cretov1.NewEventServiceClient(cc).GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:], Index: index, WithAddenda: true})
		if err != nil || len(r.GetEvent().GetAddenda()) != 1 || string(r.GetEvent().GetAddenda()[0].GetData()) != text {
			t.Errorf("addendum of leaf %d: got %v, %v, want %q", index, r.GetEvent().GetAddenda(), err, text)
		}
	}
}

// listOf writes a list of keys, as in a node's configuration.
func listOf(t *testing.T, dir string, keks []datadir.KEKConfig) string {
	t.Helper()
	b, err := (&datadir.Config{KEKs: keks}).YAML()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "keks.yaml")
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// restoresWith backs a cluster up whose record keys are wrapped by these keys, restores it with them, and reads what they wrap. The files
// of the list's relative names are in dir, and are put into the old node's directory too.
func restoresWith(t *testing.T, dir string, keks []datadir.KEKConfig) {
	t.Helper()
	absolute := make([]datadir.KEKConfig, len(keks))
	for i, k := range keks {
		absolute[i] = k
		if k.Vault != nil {
			v := *k.Vault
			v.TokenFile = filepath.Join(dir, v.TokenFile)
			absolute[i].Vault = &v
		}
		if k.PKCS11 != nil {
			p := *k.PKCS11
			p.PINFile = filepath.Join(dir, p.PINFile)
			absolute[i].PKCS11 = &p
		}
		if k.File != "" {
			absolute[i].File = filepath.Join(dir, k.File)
		}
	}
	s := save(t, absolute)
	to := filepath.Join(t.TempDir(), "new")
	cfg := s.config(to)
	if _, err := offline.PrepareRestore(t.Context(), cfg); !isKEKError(err, keyring.ErrNoKEK) {
		t.Errorf("without a key: got %v, want a *KEKError", err)
	}
	cfg.KEKs = listOf(t, dir, keks)
	r, err := offline.PrepareRestore(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if len(r.KEKs) != 1 || r.KEKs[0].Keys != 1 || r.Rotate != (keyring.ID{}) {
		t.Errorf("keys: got %+v, rotate to %s, want one that has wrapped one, and no rotation", r.KEKs, r.Rotate)
	}
	if _, err := os.Stat(filepath.Join(r.NodeDirs[0], datadir.KEKFile)); !errors.Is(err, fs.ErrNotExist) && keks[0].File != datadir.KEKFile {
		t.Errorf("a key-encryption key lies in a file of the new node (%v)", err)
	}
	c := s.begin(t, to, r)
	s.opens(t, c)
	// The trust file of the ledger that goes on takes what the backup has, and nothing that the old cluster has signed since.
	trust := c.trust(c.dial(0, c.ReadToken, false))
	if _, err := verify.VerifyAny(bytes.NewReader(s.proof), trust, verify.Options{}); err != nil {
		t.Errorf("a proof from before the backup: %v", err)
	}
	if _, err := verify.VerifyAny(bytes.NewReader(s.lost), trust, verify.Options{}); !errors.Is(err, verify.ErrLeftBranch) {
		t.Errorf("a proof of a leaf that was committed after it: got %v, want %v", err, verify.ErrLeftBranch)
	}
}

func isKEKError(err, is error) bool {
	k, ok := errors.AsType[*offline.KEKError](err)
	return ok && errors.Is(err, is) && k.Hint() != ""
}

// TestRestoreWithKeysInFiles: the keys of an old node come from its list.
func TestRestoreWithKeysInFiles(t *testing.T) {
	lane.Integration(t)
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "keys"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"keys/kek-2027", "keys/kek-2026"} {
		if err := keyring.CreateFile(filepath.Join(dir, name), rand.Reader); err != nil {
			t.Fatal(err)
		}
	}
	restoresWith(t, dir, []datadir.KEKConfig{{File: "keys/kek-2027"}, {File: "keys/kek-2026"}})
}

// transit is a transit engine with one key.
type transit struct {
	aead   cipher.AEAD
	sealed bool
}

func (s *transit) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var in struct {
		Plaintext  string `json:"plaintext"`
		Ciphertext string `json:"ciphertext"`
		Associated string `json:"associated_data"`
	}
	if s.sealed || r.Header.Get("X-Vault-Token") != "s.token" || json.NewDecoder(r.Body).Decode(&in) != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	ad, _ := base64.StdEncoding.DecodeString(in.Associated)
	out := map[string]any{}
	if strings.Contains(r.URL.Path, "/encrypt/") {
		plain, _ := base64.StdEncoding.DecodeString(in.Plaintext)
		nonce := make([]byte, 12)
		_, _ = rand.Read(nonce)
		out["ciphertext"] = "vault:v1:" + base64.StdEncoding.EncodeToString(s.aead.Seal(nonce, nonce, plain, ad))
	} else {
		raw, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(in.Ciphertext, "vault:v1:"))
		plain, err := s.aead.Open(nil, raw[:12], raw[12:], ad)
		if err != nil {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = w.Write([]byte(`{"errors":["cipher: message authentication failed"]}`))
			return
		}
		out["plaintext"] = base64.StdEncoding.EncodeToString(plain)
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"data": out})
}

func newTransit(t *testing.T) (*transit, string) {
	t.Helper()
	key := make([]byte, 32)
	_, _ = rand.Read(key)
	block, err := aes.NewCipher(key)
	if err != nil {
		t.Fatal(err)
	}
	s := new(transit)
	if s.aead, err = cipher.NewGCM(block); err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewServer(s)
	t.Cleanup(srv.Close)
	return s, srv.URL
}

// TestRestoreWithVault: the key never leaves the transit engine; the new nodes get its address and a token.
func TestRestoreWithVault(t *testing.T) {
	lane.Integration(t)
	_, url := newTransit(t)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "vault-token"), []byte("s.token\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	restoresWith(t, dir, []datadir.KEKConfig{{Vault: &datadir.VaultKEKConfig{Address: url, Key: "creto", Version: 1, TokenFile: "vault-token"}}})
}

// TestRestoreRefuses: what cannot be restored is refused, leaves nothing behind, and says what to do.
func TestRestoreRefuses(t *testing.T) {
	lane.Integration(t)
	_, url := newTransit(t)
	keys := t.TempDir()
	for name, text := range map[string]string{"vault-token": "s.token\n", "wrong": strings.Repeat("k", 32)} {
		if err := os.WriteFile(filepath.Join(keys, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	vaulted := datadir.KEKConfig{Vault: &datadir.VaultKEKConfig{Address: url, Key: "creto", Version: 1, TokenFile: filepath.Join(keys, "vault-token")}}
	s, other := save(t, []datadir.KEKConfig{vaulted}), save(t, nil)
	raw, err := os.ReadFile(s.backup)
	if err != nil {
		t.Fatal(err)
	}
	write := func(name string, b []byte) string {
		path := filepath.Join(keys, name)
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	flipped := bytes.Clone(raw)
	flipped[len(flipped)/2] ^= 1
	damaged := map[string]string{
		"a flipped byte":  write("flipped", flipped),
		"a missing chunk": write("short", without(raw, 'R')),
		"half a file":     write("half", raw[:len(raw)/2]),
		"another file":    write("text", []byte("not a backup")),
	}
	// Another key behind the same name, and one that cannot be reached.
	second, secondURL := newTransit(t)
	_ = second
	replaced, gone := *vaulted.Vault, *vaulted.Vault
	replaced.Address, gone.Address = secondURL, "http://127.0.0.1:1"
	cases := map[string]struct {
		change func(c *offline.RestoreConfig)
		is     error
	}{
		"no key":            {func(*offline.RestoreConfig) {}, keyring.ErrNoKEK},
		"another key":       {func(c *offline.RestoreConfig) { c.KEK = filepath.Join(keys, "wrong") }, keyring.ErrNoKEK},
		"another Vault":     {func(c *offline.RestoreConfig) { c.KEKs = listOf(t, keys, []datadir.KEKConfig{{Vault: &replaced}}) }, keyring.ErrUnwrap},
		"no Vault":          {func(c *offline.RestoreConfig) { c.KEKs = listOf(t, keys, []datadir.KEKConfig{{Vault: &gone}}) }, keyring.ErrUnavailable},
		"both":              {func(c *offline.RestoreConfig) { c.KEK, c.KEKs = "a", "b" }, nil},
		"another's keyring": {func(c *offline.RestoreConfig) { c.Keyring = other.keyring }, backup.ErrOtherLedger},
		"the state twice":   {func(c *offline.RestoreConfig) { c.Keyring = c.Backup }, backup.ErrDamaged},
		"the keyring alone": {func(c *offline.RestoreConfig) { c.Backup, c.Keyring = c.Keyring, "" }, nil},
		"a name that climbs": {func(c *offline.RestoreConfig) {
			c.KEKs = listOf(t, keys, []datadir.KEKConfig{vaulted, {File: "../kek"}})
		}, nil},
	}
	for what, path := range damaged {
		cases[what] = struct {
			change func(c *offline.RestoreConfig)
			is     error
		}{func(c *offline.RestoreConfig) { c.Backup, c.Keyring = path, "" }, backup.ErrDamaged}
	}
	for name, k := range cases {
		dir := filepath.Join(t.TempDir(), "new")
		cfg := s.config(dir)
		k.change(&cfg)
		if _, err := offline.PrepareRestore(t.Context(), cfg); err == nil || k.is != nil && !errors.Is(err, k.is) {
			t.Errorf("%s: got %v, want %v", name, err, k.is)
		}
		if entries, err := os.ReadDir(dir); err == nil && len(entries) > 0 {
			t.Errorf("%s: %d files are left behind", name, len(entries))
		}
	}
	cfg := s.config(t.TempDir())
	if err := os.WriteFile(filepath.Join(cfg.Dir, "node1"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	cfg.KEKs = listOf(t, keys, []datadir.KEKConfig{vaulted})
	if _, err := offline.PrepareRestore(t.Context(), cfg); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a directory with something in it: got %v, want %v", err, fs.ErrExist)
	}
	if _, err := os.Stat(filepath.Join(cfg.Dir, "node1")); err != nil {
		t.Errorf("what was there is gone: %v", err)
	}
	// Without the keyring's keys, knowingly.
	cfg = s.config(filepath.Join(t.TempDir(), "new"))
	cfg.PartialKeys = true
	if _, err := offline.PrepareRestore(t.Context(), cfg); err != nil {
		t.Errorf("knowingly without the key: %v", err)
	}
}

// without takes the middle one of a kind of frames out of a backup.
func without(b []byte, kind byte) []byte {
	var at [][2]int
	for i := len(backup.Magic); i < len(b); {
		n := 5 + int(binary.BigEndian.Uint32(b[i+1:]))
		if b[i] == kind {
			at = append(at, [2]int{i, i + n})
		}
		i += n
	}
	f := at[len(at)/2]
	return append(bytes.Clone(b[:f[0]]), b[f[1]:]...)
}

// TestRestoredStateIsNotForTheOldLog: a restored state beside the old cluster's log, or beside one that begins without the admins' word,
// would be a second ledger under the same name. It does not start.
func TestRestoredStateIsNotForTheOldLog(t *testing.T) {
	lane.Integration(t)
	s := save(t, nil)
	dir := filepath.Join(t.TempDir(), "new")
	cfg := s.config(dir)
	cfg.KEK = filepath.Join(s.dir, "node1", datadir.KEKFile)
	r, err := offline.PrepareRestore(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	fails := func(what, dir string, is error) {
		t.Helper()
		d, err := StartDev(t.Context(), DevConfig{Dir: dir, Nodes: 1})
		if err == nil {
			t.Errorf("%s: it starts", what)
			err = d.Close()
		} else if !errors.Is(err, is) {
			t.Errorf("%s: got %v, want %v", what, err, is)
		}
		_ = err
	}
	// Prepared, and not finished.
	half := filepath.Join(t.TempDir(), "half")
	if err := os.CopyFS(half, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	private(t, half)
	copyFile(t, s.admin, filepath.Join(half, "admin", "admin.key"))
	fails("not finished", half, datadir.ErrUnfinished)
	// The statement is for the restored nodes, not for a recovery of an old one.
	raw, err := r.Statement.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if err := offline.FinishRecovery(filepath.Join(s.dir, "node1"), s.sign(t, raw)); !errors.Is(err, ledger.ErrContinuation) {
		t.Errorf("finish as a recovery of the old node: got %v, want ErrContinuation", err)
	}
	// The restored state in the old node's directory, whose log begins at its first entry.
	state := filepath.Join(s.dir, "node1", datadir.StateDir)
	if err := os.RemoveAll(state); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(state, os.DirFS(filepath.Join(dir, "node1", datadir.StateDir))); err != nil {
		t.Fatal(err)
	}
	fails("the old log", s.dir, ledger.ErrSameEpoch)
	// As it should be.
	s.opens(t, s.begin(t, dir, r))
	if err := offline.FinishRestore(dir, s.sign(t, raw)); err == nil {
		t.Error("finish again while it runs: got no error")
	}
}

func signStatement(t *testing.T, keyFile string, statement []byte) *ledger.SignedContinuation {
	t.Helper()
	k, _, err := keyfile.Read(keyFile, nil)
	if err != nil {
		t.Fatal(err)
	}
	key, err := k.Private()
	if err != nil {
		t.Fatal(err)
	}
	sig, err := ledger.SignContinuation(key, k.ID, statement)
	if err != nil {
		t.Fatal(err)
	}
	return &ledger.SignedContinuation{Statement: statement, Signatures: []ledger.AdminSignature{sig}}
}

// A directory that was moved away before its node may begin is said, and does not keep those behind it from it.
func TestFinishRestoreNamesNodesThatAreGone(t *testing.T) {
	lane.Integration(t)
	s := save(t, nil)
	dir := filepath.Join(t.TempDir(), "new")
	cfg := s.config(dir)
	for i := range 2 {
		n := cfg.Nodes[0]
		n.Peer, n.GRPC = fmt.Sprintf("127.0.0.1:%d", 10*i+11), fmt.Sprintf("127.0.0.1:%d", 10*i+12)
		n.Read, n.Metrics = fmt.Sprintf("127.0.0.1:%d", 10*i+13), fmt.Sprintf("127.0.0.1:%d", 10*i+14)
		cfg.Nodes = append(cfg.Nodes, n)
	}
	cfg.PartialKeys = true
	r, err := offline.PrepareRestore(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := r.Statement.Encode()
	if err != nil {
		t.Fatal(err)
	}
	signed := s.sign(t, raw)
	second, away := filepath.Join(dir, "node2"), filepath.Join(t.TempDir(), "node2")
	if err := os.Rename(second, away); err != nil {
		t.Fatal(err)
	}
	if err := offline.FinishRestore(dir, signed); !errors.Is(err, offline.ErrNodeMissing) || !strings.Contains(err.Error(), "node2") {
		t.Errorf("got %v, want ErrNodeMissing for node2", err)
	}
	last := func(node string) uint64 {
		t.Helper()
		n, err := consensus.LogEnd(node)
		if err != nil {
			t.Fatalf("%s: %v", node, err)
		}
		return n
	}
	for _, i := range []int{0, 2} {
		if last(r.NodeDirs[i]) == 0 {
			t.Errorf("node %d was not finished", i+1)
		}
	}
	if err := os.Rename(away, second); err != nil {
		t.Fatal(err)
	}
	if err := offline.FinishRestore(dir, signed); err != nil {
		t.Errorf("with it back: %v", err)
	}
	if last(second) == 0 {
		t.Error("node 2 was not finished")
	}
}

func TestNodeRefusesARestoreFromAClockThatIsAhead(t *testing.T) {
	lane.Integration(t)
	s := save(t, nil)
	restore := s.config(filepath.Join(t.TempDir(), "new"))
	restore.Keyring, restore.Now = "", time.Now().Add(time.Hour)
	r, err := offline.PrepareRestore(t.Context(), restore)
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := datadir.LoadConfig(filepath.Join(r.NodeDirs[0], datadir.ConfigFile))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := New(*cfg, Options{}); err == nil || !strings.Contains(err.Error(), "ahead of this node's clock") {
		t.Errorf("got %v, want a refusal that names the clock", err)
	}
}
