package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/creto-systems/creto/internal/cursor"
)

// IndexHeader has the index of a record's leaf, in decimal.
const IndexHeader = "creto-index"

const (
	maxWaiting    = 10_000 // records that are not acknowledged
	flushTime     = time.Second
	pingTimeout   = 10 * time.Second
	stallInterval = 5 * time.Second // without an acknowledgment, before a warning
)

// Config says where records go. Brokers, Topic, Cursor and Log are required.
type Config struct {
	Brokers []string // host:port
	Topic   string
	Cursor  string // file that holds the index to go on with
	Log     string // name of the log, which the cursor must belong to
	TLS     bool
	User    string // SASL user name
	Secret  string // SASL password

	// Plaintext allows connections without TLS to brokers beyond loopback.
	Plaintext bool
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
	put     atomic.Pointer[cursor.Mark] // the last record that was put
	failed  atomic.Pointer[error]

	interrupted                atomic.Bool   // a Put was canceled, so later records would leave a gap
	acknowledged               atomic.Uint64 // number of records
	connectErrors              connectErrors
	pingTimeout, stallInterval time.Duration

	mu     sync.Mutex
	cursor *cursor.Cursor // guarded by mu
}

// Open checks the configuration and reads the cursor. The first Ping or Put connects.
func Open(c Config) (*Sink, error) {
	secrets := &credentials{password: c.Secret}
	opts, err := c.securityOptions(secrets)
	if err != nil {
		return nil, err
	}
	if c.Logf == nil {
		c.Logf = func(string, ...any) {}
	}
	stored, err := cursor.Open(c.Cursor, c.Log, cursor.Kafka)
	if err != nil {
		return nil, err
	}
	s := &Sink{config: &c, secrets: secrets, cursor: stored, pingTimeout: pingTimeout, stallInterval: stallInterval}
	s.connectErrors.secrets = secrets
	s.client, err = kgo.NewClient(append(opts,
		kgo.SeedBrokers(c.Brokers...), kgo.DefaultProduceTopic(c.Topic), kgo.AllowAutoTopicCreation(), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.MaxBufferedRecords(maxWaiting), kgo.ProducerLinger(20*time.Millisecond), kgo.WithHooks(&s.connectErrors),
	)...)
	if err != nil {
		stored.Close()
		return nil, fmt.Errorf("connect to kafka: %w", err)
	}
	return s, nil
}

// Next returns the index of the first leaf that the brokers have not acknowledged.
func (s *Sink) Next() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cursor.Next
}

// Last returns the last leaf that the brokers have acknowledged, if any.
func (s *Sink) Last() (cursor.Mark, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cursor.Delivered()
}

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
func (s *Sink) Put(ctx context.Context, leaf cursor.Mark, key, value []byte) error {
	if ctx.Err() != nil || s.interrupted.Load() {
		s.interrupted.Store(true)
		return cmp.Or(ctx.Err(), context.Canceled)
	}
	// The client discards a buffered record whose context ends.
	wait, cancel := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, cancel)
	r := &kgo.Record{Key: key, Value: value, Headers: []kgo.RecordHeader{{Key: IndexHeader, Value: strconv.AppendUint(nil, leaf.Index, 10)}}}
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
		err = fmt.Errorf("hand leaf %d to kafka: %w", leaf.Index, s.secrets.hide(err))
		s.failed.CompareAndSwap(nil, &err)
	})
	if !detach() {
		s.interrupted.Store(true)
		return ctx.Err()
	}
	s.put.Store(&leaf)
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
	last := s.put.Load() // before the flush: what is put meanwhile may not be acknowledged
	if err := s.client.Flush(ctx); err != nil {
		return fmt.Errorf("wait for kafka: %w", err)
	}
	if err := s.failure(); err != nil {
		return err
	}
	if last == nil || last.Index < s.cursor.Next {
		return nil
	}
	s.cursor.Advance(*last)
	return s.cursor.Save()
}

// Close ends the connection. What was not flushed comes again.
func (s *Sink) Close() {
	s.client.Close()
	s.cursor.Close()
}
