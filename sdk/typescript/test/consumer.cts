// A CommonJS program. It checks that the declarations resolve and refuse inexact amounts.

import * as creto from "creto";

export async function misuse(client: creto.Client): Promise<void> {
  // @ts-expect-error money is a string
  await client.reserveBudget(0.5);
  // @ts-expect-error money is a string
  await (await client.reserveBudget("0.50")).settle(0.1);
  // @ts-expect-error a quantity is not
  await (await client.reserve("tokens", 5)).settle("1");
  // @ts-expect-error totals do not fit a number
  const totals: number[] = (await client.usage()).map((row) => row.total);
  console.log(totals);
}

console.log(typeof creto.Client);
