package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/creto-systems/creto/internal/durable"
)

// IndexHeader has the index of a record's leaf, in decimal.
const IndexHeader = "creto-index"

const (
	maxWaiting    = 10_000 // records that are not acknowledged
	flushTime     = time.Second
	pingTimeout   = 10 * time.Second
	stallInterval = 5 * time.Second // without an acknowledgment, before a warning
)

// Config says where records go. Brokers, Topic and Cursor are required.
type Config struct {
	Brokers []string // host:port
	Topic   string
	Cursor  string // file that holds the index to go on with
	TLS     bool
	User    string // SASL user name
	Secret  string // SASL password

	// Mechanism is the SASL mechanism. The default is ScramSHA512 with a User, and none without.
	Mechanism string
	// Token returns the current token for OAuthBearer. It is called for each connection.
	Token func() (string, error)
	// CAFile replaces the system's roots. CertFile and KeyFile hold a client certificate. All are
	// PEM files, and each implies TLS.
	CAFile, CertFile, KeyFile string
	// Logf, if set, receives warnings, such as that the brokers have stopped acknowledging records.
	Logf func(format string, args ...any)
}

// Sink writes records. Put is called from one goroutine; Run and Flush may run beside it.
type Sink struct {
	client  *kgo.Client
	config  *Config
	secrets *credentials
	next    atomic.Uint64 // behind the last record that was put
	failed  atomic.Pointer[error]

	interrupted                atomic.Bool   // a Put was canceled, so later records would leave a gap
	acknowledged               atomic.Uint64 // number of records
	connectErrors              connectErrors
	pingTimeout, stallInterval time.Duration

	mu    sync.Mutex
	saved uint64 // guarded by mu: the cursor
}

// Open checks the configuration and reads the cursor. The first Ping or Put connects.
func Open(c Config) (*Sink, error) {
	next, err := readCursor(c.Cursor)
	if err != nil {
		return nil, err
	}
	secrets := &credentials{password: c.Secret}
	opts, err := c.securityOptions(secrets)
	if err != nil {
		return nil, err
	}
	if c.Logf == nil {
		c.Logf = func(string, ...any) {}
	}
	if m := c.mechanism(); !c.usesTLS() && (m == Plain || m == OAuthBearer) {
		c.Logf("warning: %s without TLS sends the credentials to kafka unencrypted", m)
	}
	s := &Sink{config: &c, secrets: secrets, saved: next, pingTimeout: pingTimeout, stallInterval: stallInterval}
	s.connectErrors.secrets = secrets
	s.next.Store(next)
	s.client, err = kgo.NewClient(append(opts,
		kgo.SeedBrokers(c.Brokers...), kgo.DefaultProduceTopic(c.Topic), kgo.AllowAutoTopicCreation(), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.MaxBufferedRecords(maxWaiting), kgo.ProducerLinger(20*time.Millisecond), kgo.WithHooks(&s.connectErrors),
	)...)
	if err != nil {
		return nil, fmt.Errorf("connect to kafka: %w", err)
	}
	return s, nil
}

func readCursor(path string) (uint64, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read cursor: %w", err)
	}
	n, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 53)
	if err != nil {
		return 0, fmt.Errorf("read cursor %s: %q is not an index", path, strings.TrimSpace(string(b)))
	}
	return n, nil
}

// Next returns the index of the leaf to go on with.
func (s *Sink) Next() uint64 { return s.next.Load() }

// Run moves the cursor every second and reports stalls, until ctx ends.
func (s *Sink) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { s.reportStalls(ctx) })
	defer wg.Wait()
	defer cancel()
	tick := time.NewTicker(flushTime)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if err := s.Flush(ctx); err != nil && ctx.Err() == nil {
			return err
		}
	}
}

// Put hands over the record of one leaf. Records with the same key stay in order. It waits while too many are under way.
// ctx limits only that wait. If it ends, the sink takes no more records, but can flush the earlier ones.
func (s *Sink) Put(ctx context.Context, index uint64, key, value []byte) error {
	if ctx.Err() != nil || s.interrupted.Load() {
		s.interrupted.Store(true)
		return cmp.Or(ctx.Err(), context.Canceled)
	}
	// The client discards a buffered record whose context ends.
	wait, cancel := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, cancel)
	r := &kgo.Record{Key: key, Value: value, Headers: []kgo.RecordHeader{{Key: IndexHeader, Value: strconv.AppendUint(nil, index, 10)}}}
	s.client.Produce(wait, r, func(_ *kgo.Record, err error) {
		if err == nil {
			s.acknowledged.Add(1)
			return
		}
		if wait.Err() != nil { // the cursor stays before this record
			return
		}
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			err = fmt.Errorf("topic %q does not exist and the brokers did not create it: %w", s.config.Topic, err)
		}
		err = fmt.Errorf("hand leaf %d to kafka: %w", index, s.secrets.hide(err))
		s.failed.CompareAndSwap(nil, &err)
	})
	if !detach() {
		s.interrupted.Store(true)
		return ctx.Err()
	}
	s.next.Store(index + 1)
	return s.failure()
}

func (s *Sink) failure() error {
	if err := s.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// Flush waits until everything that was put before is acknowledged, and moves the cursor behind it.
func (s *Sink) Flush(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.next.Load() // before the flush: what is put meanwhile may not be acknowledged
	if err := s.client.Flush(ctx); err != nil {
		return fmt.Errorf("wait for kafka: %w", err)
	}
	if err := s.failure(); err != nil {
		return err
	}
	if next == s.saved {
		return nil
	}
	if err := durable.Replace(s.config.Cursor, fmt.Appendln(nil, next), durable.Private); err != nil {
		return fmt.Errorf("write cursor: %w", err)
	}
	s.saved = next
	return nil
}

// Close ends the connection. What was not flushed comes again.
func (s *Sink) Close() { s.client.Close() }
