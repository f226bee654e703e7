// Package handlers breaks each rule of determinism, and hides behind each kind of reference.
package handlers

import (
	crand "crypto/rand"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/test/arch/testdata/apply"
)

type handler struct {
	hooks []func()
	tree  interface{ Parent() }
	store store
}

func (h *handler) Decide() {
	clocks()
	randomness()
	io()
	concurrency(nil)
	floats(1)
	_ = mapOrder(nil)
	_ = pure(nil)
	excepted()
	notEntered()
	h.hooks[0]()
	h.tree.Parent()
	h.store.Load()
	_ = started
	_ = fmt.Sprint(body{})
}

func clocks() {
	now := time.Now                 // want time.Now
	_ = time.Since(now())           // want time.Since
	_ = time.Unix(0, 0).Day()       // want local time zone
	_ = now().In(time.Local)        // want time.Local
	_, _ = time.LoadLocation("EST") // want time.LoadLocation
}

func randomness() {
	_ = rand.Int()   // want math/rand/v2.Int
	_ = crand.Text() // want crypto/rand.Text
}

func io() {
	_, _ = os.Hostname()     // want os.Hostname
	_, _ = net.Interfaces()  // want net.Interfaces
	_ = exec.Command("true") // want os/exec.Command
	fmt.Println()            // want fmt.Println
}

func concurrency(c chan int) {
	go func() {}() // want goroutine
	<-c            // want channel receive
	for range c {  // want channel receive
	}
	select {} // want select
}

func floats(n int) {
	_ = int(float64(n) * 0.1) // want floating point
}

func mapOrder(m map[string]int) error {
	var keys, other []string
	for key := range m { // want map order
		keys = append(keys, key)
	}
	slices.Sort(other)
	for key, n := range m { // want map order
		if n < 0 {
			return errors.New(key)
		}
	}
	for _, n := range m { // want map order
		if n < 0 {
			return errors.New("negative")
		}
		if n > 9 {
			return errors.New("large")
		}
	}
	_ = slices.Collect(maps.Keys(m)) // want map order
	for range maps.All(m) {          // want map order
	}
	new(sync.Map).Range(nil) // want sync.Map.Range
	return nil
}

func pure(m map[string]int) error {
	_ = time.Unix(0, 0).UTC().Add(1e3 * time.Second)
	keys := slices.Sorted(maps.Keys(m))
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	for _, n := range m {
		if n < 0 {
			return errors.New("negative")
		}
	}
	return nil
}

func excepted() {
	_ = time.Now() // want time.Now
	select {}
}

func notEntered() { edgeOnly() }

func edgeOnly() { _ = time.Now() }

// Apply reaches the rest only indirectly.

var started = time.Now() // want time.Now

func (*handler) Restored() { _ = time.Now() } // want time.Now

// Serve is the network code beside a handler.
func (*handler) Serve() { _, _ = net.Interfaces() }

type body struct{ Field field }

type field struct{}

func (field) String() string { return time.Now().String() } // want time.Now

type store interface{ Load() }

type disk struct{}

func (disk) Load() { _ = time.Now() } // want time.Now

type directory struct{}

func (directory) Parent() { _ = time.Now() } // want time.Now

type generic[T any] struct{}

func (generic[T]) Decide() { _ = time.Now() } // want time.Now

type embedding struct{ embedded }

type embedded struct{}

func (*embedded) Decide() { _ = time.Now() } // want time.Now

func (embedding) Restored() { _ = time.Now() } // want time.Now

func (*handler) gate() { _ = time.Now() } // want time.Now

func newGate() func() {
	return func() { _ = time.Now() } // want time.Now
}

func newHandler(hook func()) *handler { return &handler{hooks: []func(){hook}} }

func Kinds() []*apply.Kind {
	h := newHandler(func() { _ = time.Now() }) // want time.Now
	local := func() { _ = time.Now() }         // want time.Now
	kinds := []*apply.Kind{
		{Gate: h.gate, Hold: edgeOnly},
		{Gate: newGate()},
		{Gate: local},
		{nil, func() { _ = time.Now() }, edgeOnly}, // want time.Now
	}
	kinds[0].Gate = func() { _ = time.Now() } // want time.Now
	return kinds
}
