/** The Java client of the DoubleDutch lock service. */
module io.github.doubledutch {
	requires transitive java.sql;

	exports io.github.doubledutch;
}
