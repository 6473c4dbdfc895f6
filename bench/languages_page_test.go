package main

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestLanguagesTableShowsWinsAndLosses(t *testing.T) {
	r := &languageResults{Rounds: 3, Seconds: 3, Languages: []*languageResult{{
		Language: "Java",
		Ours:     libraryResult{ourLibrary, []cycleRun{{PerSecond: 900, ClientCPU: 50}, {PerSecond: 600, ClientCPU: 50}, {PerSecond: 300, ClientCPU: 50}}},
		Etcd:     libraryResult{"jetcd", []cycleRun{{PerSecond: 300, ClientCPU: 100}, {PerSecond: 100, ClientCPU: 100}, {PerSecond: 300, ClientCPU: 200}}},
		Redis:    libraryResult{"redisson", []cycleRun{{PerSecond: 1800, ClientCPU: 25}, {PerSecond: 1200, ClientCPU: 25}, {PerSecond: 600, ClientCPU: 25}}},
	}}}
	for _, want := range []string{
		"| Java | etcd, with jetcd | 3.00 (1.00–6.00) | 0.50 (0.25–0.50) |",
		"| Java | Redis, with redisson | 0.50 (0.50–0.50) | 2.00 (2.00–2.00) |",
	} {
		if text := r.summary(); !strings.Contains(text, want) {
			t.Errorf("the page does not have %q:\n%s", want, text)
		}
	}
}

func TestLanguagesSectionMatchesSavedResults(t *testing.T) {
	checkSection(t, &languageResults{}, languagesFile, languageMarks, "-clients")
}

// checkSection checks that the committed page shows the committed results, and no table without them.
func checkSection(t *testing.T, r interface{ summary() string }, file string, m marks, flag string) {
	t.Helper()
	section := ""
	if err := readResults(&options{out: ".."}, file, r); err == nil {
		section = r.summary()
	} else if !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../" + pagePath)
	if err != nil {
		t.Fatal(err)
	}
	if want, err := m.replaceBetween(string(page), section); err != nil || want != string(page) {
		t.Errorf("%s is outdated (error: %v); run: go run -C bench . %s -render", pagePath, err, flag)
	}
}
