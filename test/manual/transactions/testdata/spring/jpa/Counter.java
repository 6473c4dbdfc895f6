package jpa;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;

/** It has no version, so only the lock and the fence keep its updates apart. */
@Entity
public class Counter {
	@Id
	private int id;
	private int value;

	void increment() {
		value++;
	}
}
