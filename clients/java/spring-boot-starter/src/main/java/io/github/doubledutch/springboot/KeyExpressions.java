package io.github.doubledutch.springboot;

import java.lang.reflect.Method;
import java.math.BigInteger;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Stream;
import org.springframework.context.expression.MethodBasedEvaluationContext;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.ParameterNameDiscoverer;
import org.springframework.expression.EvaluationContext;
import org.springframework.expression.EvaluationException;
import org.springframework.expression.ParseException;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.CompoundExpression;
import org.springframework.expression.spel.ast.OpPlus;
import org.springframework.expression.spel.ast.PropertyOrFieldReference;
import org.springframework.expression.spel.ast.VariableReference;
import org.springframework.expression.spel.standard.SpelExpression;
import org.springframework.expression.spel.standard.SpelExpressionParser;
import org.springframework.expression.spel.support.StandardEvaluationContext;
import org.springframework.util.Assert;

/**
 * The expressions in one method's {@link WithLock#key}. Safe for concurrent use.
 *
 * <p>Two replicas exclude each other only if they derive the same name. The text of an entity may be
 * {@code Account@1b6d3586} in one and {@code Account@4554617c} in the other, and each would then get its
 * own lock. So a value must have a type whose text is the same everywhere. A sum such as
 * {@code 'id-' + #account} would hide the value from that check, and is rejected.
 */
final class KeyExpressions {
	private static final SpelExpressionParser PARSER = new SpelExpressionParser();
	private static final ParameterNameDiscoverer PARAMETER_NAMES = DefaultParameterNameDiscoverer.getSharedInstance();

	private final Method method;
	private final List<SpelExpression> parts;
	/** Lends its resolvers to the context of each call, so that they keep their caches. */
	private final StandardEvaluationContext resolvers = new StandardEvaluationContext();

	/** @throws IllegalArgumentException if an expression is invalid */
	KeyExpressions(Method method, String[] expressions) {
		this.method = method;
		parts = Stream.of(expressions).map(this::parse).toList();
	}

	private SpelExpression parse(String expression) {
		try {
			SpelExpression part = PARSER.parseRaw(expression);
			Assert.isTrue(!startsWithProperty(part.getAST()), "put # before the name of a parameter");
			check(part.getAST(), variables());
			return part;
		} catch (ParseException | IllegalArgumentException e) {
			throw new IllegalArgumentException("invalid key \"" + expression + "\": " + e.getMessage(), e);
		}
	}

	private static boolean startsWithProperty(SpelNode node) {
		SpelNode first = node instanceof CompoundExpression ? node.getChild(0) : node;
		return first instanceof PropertyOrFieldReference;
	}

	private static void check(SpelNode node, Set<String> variables) {
		Assert.isTrue(!(node instanceof OpPlus), "instead of +, list the parts, as in key = {\"#a\", \"#b\"}");
		if (node instanceof VariableReference && !variables.contains(node.toStringAST())) {
			throw new IllegalArgumentException(node.toStringAST() + " is no parameter of the method;"
					+ " check its spelling, and compile with -parameters");
		}

		for (int i = 0; i < node.getChildCount(); i++) check(node.getChild(i), variables);
	}

	/** Returns the variables that an expression may use, such as "#id" and "#p0". */
	private Set<String> variables() {
		Set<String> variables = new HashSet<>(Set.of("#this")); // the element in a projection
		String[] names = PARAMETER_NAMES.getParameterNames(method);

		for (int i = 0; i < method.getParameterCount(); i++) {
			variables.add("#a" + i);
			variables.add("#p" + i);
			if (names != null && i < names.length) variables.add("#" + names[i]);
		}
		return variables;
	}

	/**
	 * Returns the text that follows the lock's name in a call, such as "/acme/42". It is empty without a key.
	 *
	 * @throws IllegalArgumentException if a part has no suitable value
	 */
	String suffix(Object[] arguments) {
		StandardEvaluationContext context = new MethodBasedEvaluationContext(null, method, arguments, PARAMETER_NAMES);
		resolvers.applyDelegatesTo(context);

		StringBuilder suffix = new StringBuilder();
		for (SpelExpression part : parts) suffix.append('/').append(text(part, context));
		return suffix.toString();
	}

	private String text(SpelExpression part, EvaluationContext context) {
		Object value;
		try {
			value = part.getValue(context);
		} catch (EvaluationException e) {
			throw new IllegalArgumentException("cannot evaluate " + describe(part) + ": " + e.getMessage(), e);
		}

		return switch (value) {
			case null -> throw unsuitable(part, "null");
			case String text when text.isEmpty() -> throw unsuitable(part, "empty");
			case String _, Byte _, Short _, Integer _, Long _, BigInteger _, UUID _ -> value.toString();
			case Enum<?> constant -> constant.name();
			default -> throw unsuitable(part, "a " + value.getClass().getName());
		};
	}

	private IllegalArgumentException unsuitable(SpelExpression part, String actual) {
		return new IllegalArgumentException(
				describe(part) + " must be a nonempty string, an integer, a UUID or an enum constant, but is " + actual);
	}

	private String describe(SpelExpression part) {
		return "the key " + part.getExpressionString() + " of @WithLock on " + method;
	}
}
