package admin

import (
	"context"
	"io"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestInterruptibleWriter(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := (&interruptible{ctx, io.Discard}).Write(nil); exitcode.Of(err) != exitcode.Interrupted {
		t.Errorf("%v", err)
	}
}

// Many JSON libraries write characters outside the BMP as escaped surrogate pairs.
func TestTokenFileWithSurrogatePairs(t *testing.T) {
	got, err := parseTokens(`{"tokens": [{"name": "\ud83d\udc69", "rights": ["lock:\\ud83d\u00fc\/\ud83d\udc69*"]}]}`)
	if err != nil || got[0].Name != "\U0001f469" || got[0].RightsText[0] != "lock:\\ud83d\u00fc/\U0001f469*" {
		t.Errorf("%+v, %v", got, err)
	}
}
