package client

import (
	"testing"
	"time"
)

func TestBootTimeIsPlausible(t *testing.T) {
	boot, _ := readBootTime()
	if uptime := time.Since(boot); uptime <= 0 || uptime > 10*365*24*time.Hour {
		t.Errorf("the machine has been up for %v", uptime)
	}
}
