package locktable

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// sameTasks compares all tasks, listed in pages of two.
func (w *world) sameTasks() error {
	var all []task.Report
	for after := ""; ; after = all[len(all)-1].Name {
		page := w.t.TaskReports(task.All, "", after, 2)
		all = append(all, page...)
		if len(page) < 2 {
			break
		}
	}
	if len(all) != len(w.m.tasks) {
		return fmt.Errorf("%d tasks, the model has %d", len(all), len(w.m.tasks))
	}
	for i, x := range w.m.tasks {
		if err := sameTask(&all[i].Info, w.m.taskInfo(x)); err != nil {
			return err
		}
	}
	return nil
}

func sameTask(a, b *TaskInfo) error {
	if (a == nil) != (b == nil) || a != nil && *a != *b {
		return fmt.Errorf("task %+v\nthe model has %+v", a, b)
	}
	return nil
}

// TestRandomSchedules compares the table with the model on tasks that have several schedules. The
// history checker knows only one schedule per task.
func TestRandomSchedules(t *testing.T) {
	t.Parallel()
	runs, shared := 40, 0
	if testing.Short() {
		runs = 10
	}
	for seed := testSeed(t); seed < testSeed(t)+int64(runs); seed++ {
		w := newWorld(rand.New(rand.NewSource(seed)), false)
		w.g.tasks, w.g.schedules, w.j = 90, true, nil
		for range 800 {
			if err := w.step(); err != nil {
				t.Fatalf("LOCKTABLE_SEED=%d: %v", seed, err)
			}
			if slices.ContainsFunc(w.m.tasks, func(x *mTask) bool { return len(x.schedules) > 1 }) {
				shared++
			}
		}
	}
	if shared < 50*runs {
		t.Errorf("a task had several schedules in only %d steps", shared)
	}
}
