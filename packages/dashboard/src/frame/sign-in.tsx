/** Asks for a token when the broker wants one. */
import { signIn, tokenWanted } from '../live/broker.ts';

export function SignIn() {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const token = new FormData(event.target as HTMLFormElement).get('token');
    signIn(String(token).trim() || null);
  };
  return (
    <main class="sign-in">
      <form onSubmit={submit}>
        <h1>This broker requires a token</h1>
        <p>{tokenWanted.value}</p>
        <label>
          Token
          <input name="token" type="password" required autocomplete="off" spellcheck={false} />
        </label>
        <p class="quiet">It is kept in this tab, until you close it.</p>
        <button type="submit" class="main">
          Sign in
        </button>
      </form>
    </main>
  );
}
