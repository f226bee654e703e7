// A CommonJS program. It checks that the declarations resolve and refuse wrong types.

import * as creto from "creto";

export async function misuse(client: creto.Client): Promise<void> {
  // @ts-expect-error money is not counted in whole units
  await (await client.reserveBudget(0.5)).settle(1n);
  // @ts-expect-error totals do not fit a number
  const totals: number[] = (await client.usage()).map((row) => row.total);
  console.log(totals);
}

console.log(typeof creto.Client);
