package bucket

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/bucket/buckettest"
)

func TestListMarksColdObjects(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for class, want := range map[string]bool{"": false, "STANDARD": false, "GLACIER_IR": false, "GLACIER": true, "DEEP_ARCHIVE": true} {
		store := httptest.NewServer(&buckettest.Store{Class: class})
		t.Cleanup(store.Close)
		b, err := Open("s3://history?endpoint=" + store.URL)
		if err != nil {
			t.Fatal(err)
		}
		createErr := b.Create(t.Context(), "a", []byte("a"), time.Now())
		got, listErr := b.List(t.Context(), "")
		if err := errors.Join(createErr, listErr); err != nil || len(got) != 1 || got[0].Cold != want {
			t.Errorf("%q: got %+v and %v, want one object with Cold %t", class, got, err, want)
		}
	}
}

func TestStoreCannotQuoteTheSessionToken(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_SESSION_TOKEN", "IQoJb3JpZ2luX2Vj/0123+4567")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, "<Error><Code>InvalidToken</Code><Message>%s is wrong</Message></Error>", r.Header.Get("X-Amz-Security-Token"))
	}))
	defer store.Close()
	b, err := Open("s3://history?endpoint=" + store.URL)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.List(t.Context(), ""); err == nil || !strings.Contains(err.Error(), `"[redacted] is wrong"`) {
		t.Errorf("got %v, want the store's message without the token", err)
	}
}
