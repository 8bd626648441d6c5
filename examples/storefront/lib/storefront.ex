defmodule Storefront do
  @moduledoc "Checks out a shopping cart."

  @doc "Returns the amount due for an order, and the file name of its invoice."
  def check_out(customer, number, items) do
    %{due: Invoices.total(items), invoice: Invoices.file_name(customer, number)}
  end
end
