package bucket

import (
	"context"
	"errors"
)

// Try runs the check of [Bucket.Watch] once. It fails only if the bucket cannot be written or read.
func Try(ctx context.Context, rawURL string) error {
	s, err := parse(rawURL)
	if err != nil {
		return err
	}
	if _, isS3 := s.(*s3Store); !isS3 {
		return errors.New("only an s3:// URL can be checked")
	}
	if err := (&bucket{url: rawURL, store: s}).check(ctx); err != errOverwrites && err != errEventHold {
		return err
	}
	return nil
}
