package bucket

import (
	"errors"
	"net/http/httptest"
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
