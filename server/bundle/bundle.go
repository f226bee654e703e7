package bundle

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

// Bounds of a bundle.
const (
	bundleTimeout = 10 * time.Second // for each question to the node
	maxBundleFile = 8 << 20          // bytes of one file of a bundle, if Config does not say
	maxBundleList = 20_000           // lines of the list of files
)

// Config says what to collect.
type Config struct {
	Config  datadir.Config // of the node, with its defaults
	Version string         // of the program that collects
	Log     []byte         // the end of the node's log, where its owner has it; may be empty
	Now     time.Time
	MaxFile int // bytes of one file of the bundle, of which the end is kept; 0: 8 MiB
}

// File is one file of a bundle.
type File struct {
	Name   string `json:"name"`
	Size   int    `json:"size"`
	SHA256 string `json:"sha256"`
}

// Missing is something that could not be had, and why.
type Missing struct {
	What string `json:"what"`
	Why  string `json:"why"`
}

// Manifest says what a bundle holds; it is its first file.
type Manifest struct {
	Created  string    `json:"created"`
	Node     string    `json:"node_id,omitempty"`
	LedgerID string    `json:"ledger_id,omitempty"`
	Version  string    `json:"collected_by"`
	Redacted int       `json:"redacted"` // how often something was taken out
	Files    []File    `json:"files"`
	Missing  []Missing `json:"missing,omitempty"`
}

// Write collects what helps to understand a node, running or not, and writes it as a gzip-compressed tar archive. What the
// node is asked goes over its admin socket and metrics listener, with its own SVID. No key, token or payload is read into the
// bundle, and everything else passes through a redactor that knows this node's secrets. It fails only where w does: what
// cannot be had is named in the manifest.
func Write(ctx context.Context, c Config, w io.Writer) (*Manifest, error) {
	if c.MaxFile <= 0 {
		c.MaxFile = maxBundleFile
	}
	b := &bundler{c: c, red: newRedactor(&c.Config)}
	b.m.Created, b.m.Version = c.Now.UTC().Format(time.RFC3339), c.Version
	b.collect(ctx)
	b.m.Redacted = b.red.count
	m, err := json.MarshalIndent(&b.m, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("write bundle: %w", err)
	}
	z := gzip.NewWriter(w)
	t := tar.NewWriter(z)
	put := func(name string, data []byte) error {
		err := t.WriteHeader(&tar.Header{Name: "creto-bundle/" + name, Mode: 0o600, Size: int64(len(data)), ModTime: c.Now, Format: tar.FormatPAX})
		if err == nil {
			_, err = t.Write(data)
		}
		return err
	}
	err = put("MANIFEST.json", append(m, '\n'))
	for _, f := range b.files {
		if err == nil {
			err = put(f.name, f.data)
		}
	}
	if err := errors.Join(err, t.Close(), z.Close()); err != nil {
		return nil, fmt.Errorf("write bundle: %w", err)
	}
	return &b.m, nil
}

type bundler struct {
	c     Config
	red   *redactor
	m     Manifest
	files []bundled
}

type bundled struct {
	name string
	data []byte
}

// add keeps a file, redacted, or says why it is missing. Of what is too long the end is kept.
func (b *bundler) add(name string, data []byte, err error) {
	if err != nil {
		b.m.Missing = append(b.m.Missing, Missing{name, string(b.red.redact([]byte(err.Error())))})
		return
	}
	if len(data) > b.c.MaxFile {
		data = lastLines(data[len(data)-b.c.MaxFile:])
	}
	data = b.red.redact(data)
	sum := sha256.Sum256(data)
	b.m.Files = append(b.m.Files, File{name, len(data), hex.EncodeToString(sum[:])})
	b.files = append(b.files, bundled{name, data})
}

// lastLines drops a line whose beginning was cut off: half a secret is not recognised.
func lastLines(data []byte) []byte {
	if i := bytes.IndexByte(data, '\n'); i >= 0 {
		return data[i+1:]
	}
	return nil
}

func (b *bundler) collect(ctx context.Context) {
	cfg := &b.c.Config
	raw, err := os.ReadFile(cfg.Path(datadir.GenesisFile))
	var g *ledger.Genesis
	if err == nil {
		g, err = ledger.DecodeGenesis(raw)
	}
	if err != nil {
		b.add("genesis", nil, err)
	} else {
		id := ledger.LedgerID(raw)
		b.m.LedgerID = hex.EncodeToString(id[:])
	}
	yaml, err := cfg.YAML()
	b.add("config.yaml", yaml, err)
	machine, err := json.MarshalIndent(map[string]any{"os": runtime.GOOS, "arch": runtime.GOARCH, "cpus": runtime.NumCPU(), "go": runtime.Version()}, "", "  ")
	b.add("machine.json", machine, err)
	list, err := listFiles(cfg.DataDir)
	b.add("files.txt", list, err)
	if q, err := os.ReadFile(cfg.Path("raft/QUARANTINE.json")); !errors.Is(err, fs.ErrNotExist) {
		b.add("quarantine.json", q, err)
	}
	svid, err := spiffe.LoadSVID(datadir.SVIDFiles(cfg.Path(datadir.SVIDDir)))
	if err == nil {
		b.m.Node = svid.Principal().ID.String()
		leaf := svid.Certificate()
		text := fmt.Sprintf("spiffe id   %s\nserial      %s\nissued      %s\nexpires     %s\nnames       %s\naddresses   %v\n",
			svid.Principal(), leaf.SerialNumber.Text(16), leaf.NotBefore.UTC().Format(time.RFC3339), leaf.NotAfter.UTC().Format(time.RFC3339),
			strings.Join(leaf.DNSNames, " "), leaf.IPAddresses)
		b.add("certificate.txt", []byte(text), nil)
	} else {
		b.add("certificate.txt", nil, err)
	}
	status, err := askStatus(ctx, cfg)
	b.add("status.json", status, err)
	b.ask(ctx, g)
	if len(b.c.Log) > 0 {
		b.add("log.txt", b.c.Log, nil)
	}
}

// AdminStatus asks a running node for its status on its admin socket.
func AdminStatus(ctx context.Context, cfg *datadir.Config) (*cretov1.StatusResponse, error) {
	path, ok := strings.CutPrefix(cfg.Listen.Admin, "unix:")
	if !ok {
		return nil, errors.New("the admin socket is switched off (listen.admin)")
	}
	cc, err := grpc.NewClient("passthrough:///admin", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "unix", cfg.Path(path))
		}))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, bundleTimeout)
	defer cancel()
	r, err := cretov1.NewClusterServiceClient(cc).Status(ctx, &cretov1.StatusRequest{})
	if err := errors.Join(err, cc.Close()); err != nil {
		return nil, fmt.Errorf("ask the admin socket: %w", err)
	}
	return r, nil
}

// askStatus returns the node's status as JSON.
func askStatus(ctx context.Context, cfg *datadir.Config) ([]byte, error) {
	r, err := AdminStatus(ctx, cfg)
	if err != nil {
		return nil, err
	}
	raw, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(r)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = json.Indent(&out, raw, "", "  ") // protojson's own spaces differ from run to run
	return out.Bytes(), err
}

// ask fetches what the metrics listener serves.
func (b *bundler) ask(ctx context.Context, g *ledger.Genesis) {
	cfg := &b.c.Config
	pages := []struct{ name, path string }{
		{"metrics.txt", "/metrics"}, {"readyz.txt", "/readyz"}, {"goroutines.txt", "/debug/goroutines"}, {"log.jsonl", "/debug/log"},
	}
	var err error
	tr := outproxy.New(&http.Transport{DisableKeepAlives: true})
	defer tr.CloseIdleConnections()
	scheme := "http://"
	switch {
	case cfg.Listen.Metrics == "":
		err = errors.New("the metrics listener is switched off (listen.metrics)")
	case g == nil:
		err = errors.New("cannot query the cluster without a genesis file")
	case !cfg.PlainMetrics:
		scheme = "https://"
		var source *spiffe.Source
		if source, err = spiffe.OpenSource(time.Now, g.TrustDomain, datadir.SVIDFiles(cfg.Path(datadir.SVIDDir))); err == nil {
			tr.TLSClientConfig = spiffe.ClientTLS(source, spiffe.AllowRoles(g.TrustDomain, spiffe.RoleNode))
		}
	}
	for _, p := range pages {
		if err != nil {
			b.add(p.name, nil, err)
			continue
		}
		data, err := fetch(ctx, tr, scheme+cfg.Listen.Metrics+p.path)
		b.add(p.name, data, err)
	}
}

func fetch(ctx context.Context, tr outproxy.Transport, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, bundleTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := (&http.Client{Transport: tr}).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxBundleFile))
	if err != nil {
		return nil, err
	}
	// A node that is not ready says so with 503: that is an answer.
	if resp.StatusCode != http.StatusOK && (resp.StatusCode != http.StatusServiceUnavailable || !strings.HasSuffix(url, "/readyz")) {
		return nil, fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(data)))
	}
	return data, nil
}

// listFiles lists a node's directory: modes, sizes, times and names, no contents.
func listFiles(dir string) ([]byte, error) {
	var lines []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			lines = append(lines, "?  "+err.Error())
			return nil
		}
		info, err := d.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil // gone meanwhile
		}
		rel, rerr := filepath.Rel(dir, path)
		if err := errors.Join(err, rerr); err != nil {
			return err
		}
		lines = append(lines, fmt.Sprintf("%s %14d %s %s", info.Mode(), info.Size(), info.ModTime().UTC().Format(time.RFC3339), filepath.ToSlash(rel)))
		if len(lines) >= maxBundleList {
			return fs.SkipAll
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list files: %w", err)
	}
	slices.SortFunc(lines, strings.Compare)
	return []byte(strings.Join(lines, "\n") + "\n"), nil
}
