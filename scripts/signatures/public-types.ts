/** Reads the parameters of the SDK's public methods from its types, with the compiler's type checker. */
import { fileURLToPath } from 'node:url';
import {
  API,
  type Checker,
  type Signature,
  SignatureKind,
  SymbolFlags,
  type Type,
  TypeFlags,
  type Symbol as TypeSymbol,
} from 'typescript/sync';

/** One member of a union. A handle is an object with methods, which the SDK uses as it is. */
export type Alternative =
  | { readonly kind: 'string' | 'number' | 'boolean' | 'bigint'; readonly literal?: string | number | boolean }
  | { readonly kind: 'any' | 'null' | 'undefined' | 'function' | 'Date' | 'Error' | 'Infinity' }
  | { readonly kind: 'list'; readonly items: Union }
  | { readonly kind: 'object'; readonly name: string; readonly fields: readonly Member[]; readonly values?: Union }
  | { readonly kind: 'handle'; readonly name: string; readonly has: readonly string[] };

export type Union = readonly Alternative[];

/** A parameter or a field. */
export interface Member {
  readonly name: string;
  readonly type: Union;
}

export interface Method {
  readonly name: string;
  /** The parameters of each overload. */
  readonly overloads: readonly (readonly Member[])[];
  /** Name of the returned type, without its arguments. */
  readonly returns: string;
}

/** Types without a class of their own, whose methods applications call. */
const interfaces = ['Stream', 'WindowedStream'];
/** Errors take what they are given, and `Message.trace` never throws. */
const unchecked = /^(\w*Error|RetryLater|\w*Message)$/;
/** The SDK converts these to the arrays and objects beside them in a union. */
const collections = /^(Readonly)?(Map|Set)$|^Headers$/;
const primitives = [
  [TypeFlags.StringLike, 'string'],
  [TypeFlags.NumberLike, 'number'],
  [TypeFlags.BooleanLike, 'boolean'],
  [TypeFlags.BigIntLike, 'bigint'],
] as const;

class Reader {
  readonly #checker: Checker;
  readonly #unions = new Map<Type, Union>();

  constructor(checker: Checker) {
    this.#checker = checker;
  }

  /** The public methods, without those of an exported base class. */
  methodsOf(owner: TypeSymbol, exported: readonly string[]): Method[] {
    const checker = this.#checker;
    const isPublic = (method: TypeSymbol) =>
      method.flags & SymbolFlags.Method &&
      // `parseFilter` reads the arguments of `where`.
      /^(?!where$)[a-z]/.test(method.name) &&
      !method.getJsDocTags(checker).some(({ name }) => name === 'internal');
    const isOwn = (method: TypeSymbol) => {
      const parent = method.getParent()?.name ?? owner.name;
      return parent === owner.name || ![...exported, 'Promise'].includes(parent);
    };
    return checker
      .getPropertiesOfType(checker.getDeclaredTypeOfSymbol(owner))
      .filter((method) => isPublic(method) && isOwn(method))
      .map((method) => this.#method(method.name, this.#signatures(this.#typeOf(method), SignatureKind.Call)))
      .filter(({ name, overloads }) => overloads.flat().length > 0 || !listenerMethod.test(name));
  }

  constructorOf(owner: TypeSymbol): Method {
    return this.#method('constructor', this.#signatures(this.#typeOf(owner), SignatureKind.Construct));
  }

  #method(name: string, signatures: readonly Signature[]): Method {
    const returned = this.#checker.getReturnTypeOfSignature(signatures[0]);
    const overloads = signatures.map((signature) =>
      signature
        .getParameters()
        .slice(0, signature.hasRestParameter ? -1 : undefined)
        .map((parameter) => this.#member(parameter)),
    );
    return { name, overloads, returns: returned?.getSymbol()?.name ?? '' };
  }

  /** A number may be infinite only if its comment mentions `Infinity`. */
  #member(symbol: TypeSymbol): Member {
    const isUnbounded = symbol.getDocumentationComment(this.#checker).includes('Infinity');
    const hasDefault = Reflect.get(symbol.valueDeclaration?.resolve() ?? {}, 'initializer') !== undefined;
    const type: Union = [...this.#union(this.#typeOf(symbol)), ...(hasDefault ? [{ kind: 'undefined' } as const] : [])];
    return {
      name: symbol.name.replace(/^__\d$/, 'options'),
      type: isUnbounded ? [...type, { kind: 'Infinity' }] : type,
    };
  }

  #union(type: Type): Union {
    let union = this.#unions.get(type);
    if (union === undefined) {
      union = type.isUnionType() ? type.getTypes().flatMap((each) => this.#union(each)) : this.#alternatives(type);
      this.#unions.set(type, union);
    }
    return union;
  }

  #alternatives(type: Type): Union {
    const checker = this.#checker;
    if (type.isErrorType()) throw new Error('the types of the SDK do not compile');
    if (type.flags & TypeFlags.Never) return [];
    if (type.flags & TypeFlags.Null) return [{ kind: 'null' }];
    if (type.flags & TypeFlags.Undefined) return [{ kind: 'undefined' }];
    const { flags } = type.isIntersectionType() ? type.getTypes()[0] : type;
    const kind = primitives.find(([mask]) => flags & mask)?.[1];
    if (kind !== undefined) return [type.isLiteralType() ? { kind, literal: type.value as string } : { kind }];
    if (!type.isObjectType() && !type.isIntersectionType()) {
      const constraint = type.flags & TypeFlags.Instantiable ? checker.getBaseConstraintOfType(type) : undefined;
      return constraint === undefined || constraint === type ? [{ kind: 'any' }] : this.#union(constraint);
    }
    const name = (type.getAliasSymbol() ?? type.getSymbol())?.name.replace('__type', '') ?? '';
    if (name === 'Date' || name === 'Error') return [{ kind: name }];
    if (collections.test(name)) return [];
    if (this.#isFunction(type)) return [{ kind: 'function' }];
    if (type.isTypeReference() && checker.isArrayLikeType(type))
      return [{ kind: 'list', items: checker.getTypeArguments(type).flatMap((each) => this.#union(each)) }];
    const fields = checker.getPropertiesOfType(type);
    const required = fields.filter(({ flags }) => !(flags & SymbolFlags.Optional));
    const has = required.filter((field) => this.#isBehaviour(field)).map((field) => field.name);
    if (has.length > 0) return [{ kind: 'handle', name, has: has.filter((each) => /^[~a-z]/.test(each)).sort() }];
    const [index] = checker.getIndexInfosOfType(type);
    const values = index && { values: this.#union(index.valueType) };
    return [{ kind: 'object', name, fields: fields.map((field) => this.#member(field)), ...values }];
  }

  #isBehaviour(field: TypeSymbol): boolean {
    const type = this.#typeOf(field);
    const members = type.isObjectType() ? this.#checker.getPropertiesOfType(type) : [];
    if (type.isTypeReference() && this.#checker.isArrayLikeType(type)) return false;
    const isNamespace = type.getSymbol()?.name === '__type';
    return this.#isFunction(type) || (isNamespace && members.some((member) => this.#isBehaviour(member)));
  }

  #isFunction(type: Type): boolean {
    return this.#signatures(type, SignatureKind.Call).length > 0;
  }

  #signatures(type: Type, kind: SignatureKind): readonly Signature[] {
    return this.#checker.getSignaturesOfType(type, kind);
  }

  #typeOf(symbol: TypeSymbol): Type {
    return this.#checker.getTypeOfSymbol(symbol) as Type;
  }
}

/**
 * Methods that destroy, skip or release something, except `redrive`, which checks its filters itself.
 * tests/client/undeclared-options.extended.test.ts finds those that are missing.
 */
export const destructiveMethod =
  /^(delete|remove|purge|truncate|reset|cancel|resume|try|handOver|rateLimit|updateConsumerGroup)|^(enable|disable|batch)$/;

/** Without parameters, these are often passed to a shutdown hook or to `then`, which calls them with arguments of its own. */
const listenerMethod = /^(close|stop|release|flush)/;

/** By the name of the class. Of constructors, only that of `LaneClient`: the other clients take its first parameter. */
export function readPublicMethods(): Record<string, Method[]> {
  const source = (name: string) => fileURLToPath(new URL(`../../../packages/client/src/${name}`, import.meta.url));
  const compiler = new API();
  try {
    const [{ checker, program }] = compiler.createSnapshot({ openProjects: [source('tsconfig.json')] }).getProjects();
    const file = program.getSourceFile(source('mod.ts'));
    const module = file && checker.getSymbolAtLocation(file);
    if (module === undefined) throw new Error('mod.ts is not in the project');
    const owners = checker
      .getExportsOfModule(module)
      .map((each) => checker.getAliasedSymbol(each))
      .filter(({ flags, name }) => (flags & SymbolFlags.Class && !unchecked.test(name)) || interfaces.includes(name))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    const names = owners.map(({ name }) => name);
    const reader = new Reader(checker);
    return Object.fromEntries(
      owners.map((owner) => [
        owner.name,
        [...(owner.name === 'LaneClient' ? [reader.constructorOf(owner)] : []), ...reader.methodsOf(owner, names)],
      ]),
    );
  } finally {
    compiler.close();
  }
}
